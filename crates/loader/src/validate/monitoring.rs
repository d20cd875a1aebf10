//! Validates the `monitoring` section: tracing, logs, SLOs, anomaly detectors, silences and rule files.

use monitoring::alertmanager::Matchers;
use monitoring::promql::Query;
use sim_core::{Ratio, SimDuration};

use super::Check;
use crate::schema::{BOUNDS_MILLIS, INTERVAL_MAX, Monitoring, SLO_PERIODS, Slo};
use crate::text::{Code, key};

impl Check<'_> {
    pub(super) fn monitoring(&mut self, settings: &Monitoring) {
        let Monitoring { rules, alertmanager, slos, anomalies, scrape_interval, evaluation_interval, .. } = settings;
        self.model("monitoring.tracing", settings.tracing.as_ref().map_or(Ok(()), |tracing| tracing.validate()));
        self.model("monitoring.logs", settings.logs.as_ref().map_or(Ok(()), |logs| logs.validate()));
        for (name, slo @ Slo { objective, within, period, .. }) in slos {
            let path = format!("monitoring.slos.{}", key(name));
            let named = if slo.service.is_some() { format!("{path}.service") } else { path.clone() };
            self.named_service(&named, slo.service(name));
            let bounds = BOUNDS_MILLIS.map(SimDuration::from_millis);
            if within.is_some_and(|within| !bounds.contains(&within)) {
                let bounds = bounds.map(|bound| bound.to_string()).join(", ");
                self.invalid(
                    &format!("{path}.within"),
                    format!("`within` must be one of the latency histogram's bucket boundaries: {bounds}"),
                );
            }
            if *objective == Ratio::ZERO || *objective >= Ratio::ONE {
                self.invalid(
                    &format!("{path}.objective"),
                    "`objective` must be greater than 0% and less than 100%, to leave an error budget",
                );
            }
            if period < SLO_PERIODS.start() {
                self.invalid(
                    &format!("{path}.period"),
                    "`period` must be at least 1d, because burn-rate alerts use windows of days",
                );
            } else if period > SLO_PERIODS.end() {
                self.invalid(&format!("{path}.period"), format!("`period` must be at most {}", SLO_PERIODS.end()));
            }
            if let Err(error) = self.inputs.slo_failure(name) {
                self.invalid(&path, error);
            }
        }
        for (name, anomaly) in anomalies {
            let path = format!("monitoring.anomalies.{}", key(name));
            let query = Query::parse(&anomaly.query).map_err(|error| error.to_string());
            if let Err(error) = query.and_then(|_| self.inputs.detector_failure(name)) {
                self.invalid(&format!("{path}.query"), error);
            }
            self.model(&format!("{path}.by"), anomaly.by.validate());
            if !(anomaly.threshold > 0.0 && anomaly.threshold.is_finite()) {
                self.invalid(
                    &format!("{path}.threshold"),
                    "`threshold` must be a finite number of deviations greater than 0",
                );
            }
        }
        for (field, interval) in [("scrape_interval", scrape_interval), ("evaluation_interval", evaluation_interval)] {
            if let Err(requirement) = Monitoring::check_interval(*interval, self.scenario.duration) {
                self.invalid(&format!("monitoring.{field}"), format!("`{field}` {requirement}"));
            }
        }
        if settings.scrape_delay > INTERVAL_MAX {
            self.invalid("monitoring.scrape_delay", format!("`scrape_delay` must be at most {INTERVAL_MAX}"));
        }
        self.silences(settings);
        self.series(&settings.mappings);
        if settings.scrapes_lost > Ratio::ONE {
            self.invalid("monitoring.scrapes_lost", "`scrapes_lost` must be at most 100%");
        }
        let rules = rules.iter().enumerate().map(|(index, file)| (format!("rules[{index}]"), file));
        let files = rules.chain(alertmanager.iter().map(|file| ("alertmanager".to_owned(), file)));
        for (field, file) in files {
            if let Err(error) = self.inputs.failure(file, "") {
                self.push(Code::TraceFile, &format!("monitoring.{field}"), error);
            }
        }
    }

    fn silences(&mut self, settings: &Monitoring) {
        for (index, silence) in settings.silences.iter().enumerate() {
            let path = |field: &str| format!("monitoring.silences[{index}].{field}");
            if !silence.matchers.contains(['=', '!']) {
                self.invalid(
                    &path("matchers"),
                    "`matchers` must select alerts by label, such as \"alertname=InstanceDown\"",
                );
            } else if let Err(error) = silence.matchers.parse::<Matchers>() {
                self.invalid(&path("matchers"), error);
            }
            if silence.lasts == SimDuration::ZERO {
                self.invalid(&path("lasts"), "`lasts` must be greater than 0s");
            }
        }
    }
}

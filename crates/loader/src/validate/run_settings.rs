//! Validates the top-level settings: duration, replications, sampling, overall size, regions and network.

use models::network::City;
use sim_core::SimDuration;

use super::{Check, REPLICAS_MAX};
use crate::layout::each_call;
use crate::schema::replicas_max;
use crate::text::{Code, key};

// Limits that guard against typos. They are far above any realistic scenario.
const REPLICAS_TOTAL_MAX: usize = 1_000_000;
const REPLICATIONS_MAX: u32 = 100_000;
/// The maximum number of samples in one series.
const STEPS_MAX: u64 = 100_000;
/// The maximum number of samples in all series of one replication.
const POINTS_MAX: u64 = 8_000_000;
/// The maximum number of samples in all replications. Each takes about 100 bytes until the last replication ends.
const POINTS_TOTAL_MAX: u64 = 40_000_000;
/// The maximum number of endpoints of all services. Their IDs have 16 bits.
const ENDPOINTS_MAX: usize = 60_000;
const WORKLOADS_MAX: usize = 10_000;
const ZONES_MAX: usize = 1_000;
const USERS_MAX: usize = 1_000_000;
/// The maximum number of call sites in endpoints, workloads and probes. Their IDs have 16 bits.
const CALL_SITES_MAX: usize = 1 << 16;

impl Check<'_> {
    pub(super) fn run(&mut self) {
        let scenario = self.scenario;
        if scenario.duration == SimDuration::ZERO {
            self.invalid("duration", "`duration` must be greater than 0s");
        } else if scenario.warm_up >= scenario.duration {
            let warm_up = scenario.warm_up;
            let duration = scenario.duration;
            self.invalid("warm_up", format!("`warm_up` must be shorter than `duration` ({duration}), found {warm_up}"));
        }
        if scenario.estimate_over == Some(SimDuration::ZERO) {
            self.invalid("estimate_over", "`estimate_over` must be greater than 0s");
        } else if scenario.estimate_over.is_some()
            && !scenario.faults.iter().any(crate::schema::Fault::recurs)
            && !scenario.actions.iter().any(crate::schema::Action::is_surge)
        {
            let message = "an estimate of availability needs random faults, and the scenario has none";
            let example = r#"faults: [(what: LoseNodes, when: Each(mean: "1y"), lasts: "30min")]"#;
            let help = format!("state how often things fail, as in `{example}`; `gameday new rates` has typical rates");
            self.advise(Code::MissingField, "faults", message, help);
        }
        if scenario.replications == 0 {
            self.invalid("replications", "`replications` must be at least 1");
        } else if scenario.replications > REPLICATIONS_MAX {
            let replications = scenario.replications;
            self.invalid(
                "replications",
                format!("`replications` must be at most {REPLICATIONS_MAX}, found {replications}"),
            );
        }
        self.sample_counts();
        if scenario.services.is_empty() {
            self.invalid("services", "a scenario must have at least one service");
        }
        if scenario.workloads.is_empty() {
            self.invalid("workloads", "a scenario must have at least one workload");
        }
        let endpoints = scenario.services.values().map(|service| service.endpoints.len()).sum();
        self.at_most("services", "endpoints", endpoints, ENDPOINTS_MAX);
        self.at_most("workloads", "workloads", scenario.workloads.len(), WORKLOADS_MAX);
        let zones = scenario.regions.values().map(|region| usize::from(region.zones)).sum();
        self.at_most("regions", "zones", zones, ZONES_MAX);
        let replicas = scenario.services.values().map(|service| replicas_max(service).min(REPLICAS_MAX) as usize).sum();
        self.at_most("services", "replicas", replicas, REPLICAS_TOTAL_MAX);
        let users = scenario.workloads.values().filter_map(|workload| workload.users.as_ref());
        self.at_most("workloads", "users", users.map(|users| users.count as usize).sum(), USERS_MAX);
        let clients = scenario.workloads.values().filter_map(|workload| workload.clients.as_ref());
        self.at_most("workloads", "clients", clients.map(|clients| clients.count as usize).sum(), USERS_MAX);
        if let Some(monitoring) = &scenario.monitoring {
            self.monitoring(monitoring);
        }
        let mut calls = 0;
        each_call(scenario, &mut |_, _, _| calls += 1);
        self.at_most("services", "call sites", calls, CALL_SITES_MAX);
    }

    /// Checks that the time series fit in memory. Each workload, region and service has one sample per interval.
    fn sample_counts(&mut self) {
        let scenario = self.scenario;
        let step = scenario.step();
        let series = scenario.workloads.len() + scenario.regions.len() + scenario.services.len();
        let steps = scenario.duration.as_nanos() / step.as_nanos().max(1);
        let most = STEPS_MAX.min(POINTS_MAX / series.max(1) as u64);
        if step == SimDuration::ZERO || steps > most {
            let path = if scenario.sample_every.is_some() { "sample_every" } else { "duration" };
            self.invalid(
                path,
                format!(
                    "sampling every {step} gives {steps} samples per series; the limit for this scenario is {most}"
                ),
            );
        } else if steps * series.max(1) as u64 * u64::from(scenario.replications) > POINTS_TOTAL_MAX {
            let replications = scenario.replications;
            let message = format!("{replications} replications with {steps} samples per series need too much memory");
            let help = "reduce `replications`, or increase `sample_every`";
            self.advise(Code::InvalidValue, "replications", message, help);
        }
    }

    pub(super) fn regions(&mut self) {
        let regions = self.scenario.network_regions();
        let network = self.scenario.network.clone().unwrap_or_default();
        let unknown_city = regions.iter().find_map(|(name, region)| {
            let city = region.city.as_ref().filter(|city| City::named(city).is_none())?;
            Some((format!("regions.{}.city", key(name)), city))
        });
        match unknown_city {
            Some((path, city)) => self.unknown(&path, "city", city, City::all().map(City::name)),
            None => self.model("", network.validate(&regions)),
        }
        self.recorded("network.same_node", &network.same_node);
        self.recorded("network.same_zone", &network.same_zone);
        self.recorded("network.same_region", &network.same_region);
        for (index, link) in network.wan.iter().enumerate() {
            self.recorded(&format!("network.wan[{index}].latency"), &link.latency);
        }
    }
}

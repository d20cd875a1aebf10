//! Exports the duration and result of finished releases.
//!
//! The counters start at zero, so that the first rollback shows as an increase.

use std::collections::BTreeMap;

use gameday_loader::layout::Layout;
use gameday_loader::series::{Demand, Source};
use models::cluster::ReleaseId;
use models::rollout::{Phase, Reason};
use sim_core::Time;

use super::scrape::{Observations, Scrape, Subject};

#[derive(Clone)]
pub(super) struct Releases {
    /// For each release: the index of its service, and its start time if it is in progress.
    started: Vec<(usize, Option<Time>)>,
    /// By service: the duration of each finished release in seconds, and the reason if it was rolled back.
    finished: BTreeMap<usize, Vec<(f64, Option<Reason>)>>,
}

impl Releases {
    pub(super) fn new(layout: &Layout<'_>) -> Releases {
        let services = layout.scenario.releases.iter().map(|release| usize::from(layout.service(&release.service).0));
        let started: Vec<(usize, Option<Time>)> = services.map(|service| (service, None)).collect();
        Releases { finished: started.iter().map(|(service, _)| (*service, Vec::new())).collect(), started }
    }

    /// Records that a release has entered a new phase.
    pub(super) fn update(&mut self, now: Time, release: ReleaseId, phase: Phase, reason: Option<Reason>) {
        let (service, began) = &mut self.started[usize::from(release.0)];
        match phase {
            Phase::Promoted | Phase::RolledBack => {
                let rollback = reason.filter(|_| phase == Phase::RolledBack);
                let finished = began.take().map(|began| (now.since(began).as_secs_f64(), rollback));
                self.finished.entry(*service).or_default().extend(finished);
            }
            // A superseded release counts neither as a success nor as a rollback.
            Phase::Stalled if reason == Some(Reason::Superseded) => *began = None,
            _ => _ = began.get_or_insert(now),
        }
    }

    pub(super) fn scrape(&self, scrape: &mut Scrape, demand: &Demand) {
        for (service, finished) in &self.finished {
            let subject = Subject::new(Source::Releases, Some(*service), &[]);
            let within = |output: usize, bucket: usize| {
                let (bound, _) = demand.outputs()[output].bounds[bucket];
                finished.iter().filter(|(took, _)| *took <= bound).count() as u64
            };
            let sum_s = finished.iter().fold(0.0, |sum, (took, _)| sum + took);
            if let Some(targets) = scrape.targets(subject, "deployment_duration_seconds", &[]) {
                scrape.observe(targets, Observations { within, count: finished.len() as u64, sum_s, is_proxy: false });
            }
            let count = |result: Option<Reason>| finished.iter().filter(|(_, own)| *own == result).count() as f64;
            scrape.sample(subject, "deployment_success_total", &[], count(None));
            for reason in Reason::ALL {
                scrape.sample(subject, "rollback_total", &[("rollback_reason", reason.label())], count(Some(reason)));
            }
        }
    }
}

//! Adds to an imported scenario the machine that its services share, and the roles that calibration needs.

use gameday_loader::text::Source;
use gameday_loader::unknown_values::{HOST, set_host};
use gameday_syntax::tree::Item;
use import::System;

const UNKNOWN_CORES: &str = r#"(
    range: HostCores(low: 1, high: 64),
    basis: "all containers of a Compose project share one machine, of any size",
    measure: "import again with --cores, or with the metric machine_cpu_cores",
)"#;

/// What an import knows of the machine and the services.
#[derive(Default)]
pub(super) struct Facts {
    has_one_host: bool,
    cores: Option<u32>,
    proxies: Vec<String>,
}

impl Facts {
    pub(super) fn of(system: &System) -> Facts {
        let proxies = system.proxies().map(str::to_owned).collect();
        Facts { has_one_host: system.has_one_host(), cores: system.host_cores(), proxies }
    }

    /// Adds the facts to `source`. `given` is the value of `--cores`, and `measured` that of the metrics.
    pub(super) fn add_to(&self, source: Source, given: Option<u32>, measured: Option<u32>) -> anyhow::Result<Source> {
        let is_idle = !self.has_one_host && self.proxies.is_empty() && given.or(measured).is_none();
        let Some(Ok(mut scenario)) = (!is_idle).then(|| Item::parse(&source)) else { return Ok(source) };
        let has_others = scenario.all("nodes").iter().any(|pool| pool.name != HOST);
        anyhow::ensure!(given.is_none() || !has_others, "--cores does not apply to a system that has node pools");
        let has_one_host = self.has_one_host || scenario.at(&["unknowns", HOST]).is_some();
        match given.into_iter().chain(self.cores).min().or(measured.filter(|_| has_one_host)) {
            Some(cores) => set_host(&mut scenario, cores),
            None if self.has_one_host => scenario.entry("unknowns", "{}").set(HOST, Item::new(UNKNOWN_CORES)),
            None => {}
        }
        // The steps of a proxy whose configuration was read already show that it only forwards.
        let has_guessed_time = |service: &&mut Item| {
            let mut steps = service.all("endpoints").iter().flat_map(Item::members);
            steps.any(|step| step.head() == "Work" && step.has_guess())
        };
        for name in &self.proxies {
            let service = scenario.at_mut(&["services", name]).filter(has_guessed_time);
            service.into_iter().for_each(|own| own.members_mut().insert(0, Item::new("Proxy").named("role")));
        }
        Ok(Source::new(source.name(), scenario.file_like(source.text())))
    }
}

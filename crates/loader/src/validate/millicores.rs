//! Warns of CPU amounts that were probably meant as millicores: `500` is 500 cores, as in Kubernetes.

use sim_core::Cores;

use crate::schema::Scenario;
use crate::text::{Code, Problem, key};

/// CPU amounts of 100 cores or more trigger a warning, because they were probably meant as millicores.
const SUSPICIOUS: Cores = Cores::milli(100_000);

/// Returns a warning for each CPU request or limit of 100 cores or more, unless the scenario has a node of that size.
pub(super) fn warnings(scenario: &Scenario) -> Vec<Problem> {
    let is_suspicious = |cores: &Cores| *cores >= SUSPICIOUS && scenario.nodes.values().all(|pool| pool.cpu < *cores);
    let mut all = Vec::new();
    for (name, service) in &scenario.services {
        let pod = &service.pod;
        let others = pod
            .containers
            .iter()
            .enumerate()
            .map(|(index, container)| (Some(index), container.cpu, container.cpu_limit));
        // Without a written request, the pod has one that is derived from its workers or its limit.
        let workers = service.cores().map(|cores| Cores::milli((cores * 1e3) as u64));
        let request = pod.cpu.filter(|request| ![workers, pod.cpu_limit].contains(&Some(*request)));
        for (index, request, limit) in [(None, request, pod.cpu_limit)].into_iter().chain(others) {
            for (field, what, cores) in [("cpu", "request", request), ("cpu_limit", "limit", limit)] {
                let Some(cores) = cores.filter(is_suspicious) else { continue };
                let container = index.map_or(String::new(), |index| format!("containers[{index}]."));
                let path = format!("services.{}.pod.{container}{field}", key(name));
                let whole = cores.as_milli() / 1_000;
                let message = format!("a CPU {what} of {name} is {whole} cores");
                let help = format!("a number without a unit means cores; for millicores, write \"{whole}m\"");
                all.push(Problem::new(Code::Unmeasured, path, message).help(help));
            }
        }
    }
    all
}

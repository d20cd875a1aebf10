//! Infers a service's worker count, or a lower bound on it, from the concurrency of its server spans.

use super::Subject;
use super::concurrency_limits::Overlap;
use crate::base_scenario::{Base, service_path};
use crate::formatting::count;
use crate::inferred_model::{Cpu, Mark, Model};
use crate::span_grouping::Cause;

pub(super) fn infer(subject: &Subject<'_>, base: &Base<'_>, model: &mut Model) {
    let is_served = |request: &crate::span_grouping::Request| !matches!(request.source, Cause::Message(_));
    let groups =
        subject.groups(&|_, request| is_served(request).then_some((request.start, request.end)).into_iter().collect());
    if groups.is_empty() || subject.is_dependency {
        return;
    }
    let overlap = Overlap::new(&groups);
    let service = &mut model.services[subject.service];
    let name = service.name.clone();
    let files = subject.traced.files;
    let settings = base.service(subject.service);
    let has_runtime = service.settings.iter().any(|(field, ..)| *field == "workers");
    let configured =
        settings.and_then(|settings| settings.workers).filter(|_| !has_runtime).map(|workers| workers as usize);
    let is_guess = !has_runtime && (settings.is_none() || base.is_unknown(&format!("{}.workers", service_path(&name))));
    let ceiling = overlap.ceiling().filter(|_| subject.is_complete);
    tracing::debug!(configured, is_guess, peak = overlap.peak(), ?ceiling, "evidence on workers");
    let (workers, mark) = match ceiling {
        // Do not infer a worker limit of 1 for an event loop: if it is CPU-bound and makes no calls, its spans never
        // overlap anyway.
        Some(ceiling)
            if service.is_event_loop
                && ceiling.limit == 1
                && subject.processes <= subject.replicas.max(service.cores.unwrap_or(1.0) as usize) =>
        {
            if service.cpu == Cpu::Unknown {
                service.cpu = Cpu::Saturating;
            }
            return;
        }
        Some(ceiling) => {
            let evidence = format!("{} requests waited for a worker in {files}", count(ceiling.handovers as f64));
            (subject.per_replica(ceiling.limit), Mark::Measured(evidence))
        }
        None => {
            // Assume that every process has enough workers for the peak of any one process, even though their peaks do
            // not coincide.
            let least = subject.per_replica(overlap.usual_peak());
            if configured.is_none_or(|workers| workers >= least) {
                if settings.is_none() {
                    let limit = format!(
                        "no configuration gives its workers, cores or pools, and the traces show only {} at once",
                        requests(subject.per_replica(overlap.peak()))
                    );
                    model.add_unknown(
                        &name,
                        limit,
                        "import its configuration with the telemetry, or set `workers` and `cores`",
                    );
                } else if is_guess {
                    let assumed =
                        configured.map_or("none is".to_owned(), |workers| format!("{workers} per replica are"));
                    let limit = format!(
                        "its limit on concurrent requests is unknown; the traces show {} per replica, and {assumed} \
                         assumed",
                        subject.per_replica(overlap.peak())
                    );
                    model.add_unknown(&name, limit, "set `workers`, or record it at a higher load");
                }
                return;
            }
            (subject.per_replica(overlap.peak()), Mark::Guess)
        }
    };
    if configured == Some(workers) && !is_guess {
        return;
    }
    service.settings.retain(|(field, ..)| *field != "workers");
    service.settings.push(("workers", workers.to_string(), mark.clone()));
    // When raising `workers`, set `cores` to the old worker count. Otherwise each new worker would get its own core,
    // and nothing in the telemetry shows that those cores exist.
    let has_cores = settings.is_some_and(|settings| settings.shared_cores().is_some())
        || service.settings.iter().any(|(field, ..)| *field == "cores");
    if let Some(before) = configured.filter(|before| *before < workers && !has_cores) {
        service.settings.push(("cores", before.to_string(), Mark::Guess));
    }
    if mark == Mark::Guess {
        let limit = format!("it handled {workers} requests per replica at once, which is assumed to be its limit");
        model.add_unknown(&name, limit, "set `workers`, or record it at a higher load");
    }
    if !is_guess {
        let before = configured.map_or("no limit on".to_owned(), |workers| workers.to_string());
        model
            .notes
            .push(format!("{name} had {before} workers per replica, but its spans show {workers}, which are used"));
    }
}

fn requests(count: usize) -> String {
    if count == 1 { "1 request".to_owned() } else { format!("{count} requests") }
}

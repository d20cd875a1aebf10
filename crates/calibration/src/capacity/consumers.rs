//! Finds how many messages a consumer processes at once.

use super::Subject;
use super::concurrency_limits::Overlap;
use crate::base_scenario::{Base, component_path, service_path};
use crate::formatting::count;
use crate::inferred_model::{Mark, Model};
use crate::span_grouping::{Cause, Request};

pub(super) fn infer(subject: &Subject<'_>, base: &Base<'_>, model: &mut Model) {
    let is_message = |request: &Request| matches!(request.source, Cause::Message(_));
    let groups =
        subject.groups(&|_, request| is_message(request).then_some((request.start, request.end)).into_iter().collect());
    let queues: Vec<usize> =
        (0..model.queues.len()).filter(|queue| subject.endpoints.contains(&model.queues[*queue].consumer)).collect();
    let overlap = Overlap::new(&groups);
    let name = model.services[subject.service].name.clone();
    let Some(first) = queues.first() else { return };
    let is_known = |path: String| !base.is_unknown(&path);
    let workers = base
        .service(subject.service)
        .and_then(|settings| settings.workers)
        .filter(|_| is_known(format!("{}.workers", service_path(&name))));
    let queue = model.queues[*first].base.as_ref();
    let prefetch = queue.and_then(|queue| {
        let prefetch = base.scenario.components.get(queue)?.properties().prefetch()?;
        is_known(format!("{}.prefetch", component_path(queue))).then_some(prefetch)
    });
    let configured =
        workers.into_iter().chain(prefetch.filter(|prefetch| *prefetch > 0)).min().map(|limit| limit as usize);
    let ceiling = overlap.ceiling().filter(|_| subject.is_complete);
    let peak = subject.per_replica(overlap.usual_peak());
    let (limit, mark) = match (ceiling, configured) {
        (Some(ceiling), _) => {
            let evidence = format!(
                "{} messages waited for a consumer in {}",
                count(ceiling.handovers as f64),
                subject.traced.files
            );
            (subject.per_replica(ceiling.limit), Mark::Measured(evidence))
        }
        (None, Some(limit)) if limit >= peak => (limit, Mark::Measured("the consumer's workers".to_owned())),
        _ => (subject.per_replica(overlap.peak()).max(1), Mark::Guess),
    };
    if mark == Mark::Guess {
        let text = format!(
            "its limit on concurrent messages is unknown; the traces show {limit} per replica, which is assumed"
        );
        model.add_unknown(&name, text, "set its `workers` and the queue's `prefetch`, or record it with a backlog");
    }
    if let Some(before) = configured.filter(|configured| *configured != limit) {
        model.notes.push(format!(
            "{name} was to process {before} messages per replica at once, but its spans show {limit}, which is used"
        ));
    }
    for queue in queues {
        if prefetch.is_none_or(|prefetch| (1..limit as u32).contains(&prefetch)) {
            model.queues[queue].prefetch = Some((limit, mark.clone()));
        }
        // Add the measured gap between messages to the service time: a worker fetches and acknowledges each message
        // outside its span.
        let time = model.endpoints[model.queues[queue].consumer].time.as_mut();
        if let Some((time, ceiling)) = time.zip(ceiling) {
            time.measured = time.measured.moved(1.0, time.measured.mean() + ceiling.delay);
            time.mean = time.measured.mean();
        }
    }
    let only_consumes = subject.requests.iter().all(|index| is_message(&subject.traced.requests[*index]));
    if only_consumes && workers != Some(limit as u32) {
        let settings = &mut model.services[subject.service].settings;
        settings.retain(|(field, ..)| *field != "workers");
        settings.push(("workers", limit.to_string(), mark));
    }
}

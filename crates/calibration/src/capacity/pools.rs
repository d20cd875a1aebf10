//! Infers the size of a service's connection pools from how many connections its traced requests hold at once.

use std::collections::BTreeSet;

use telemetry::traces::{DatabaseAction, Protocol};

use super::Subject;
use super::concurrency_limits::Overlap;
use crate::base_scenario::{Base, component_path};
use crate::formatting::{count, percent};
use crate::inferred_model::{Mark, Model, Pool};
use crate::span_grouping::Call;

/// The threshold for a warning that requests may hold a database connection during other calls. It is the fraction of
/// requests that make another call between two database queries.
const INTERRUPTED_MIN: f64 = 0.01;
/// The languages whose frameworks, such as Django and Laravel, connect for each request by default.
const RECONNECTING: [&str; 2] = ["python", "php"];
/// Parts of the names that spans give to SQL databases.
const SQL: [&str; 6] = ["postgres", "mysql", "mariadb", "mssql", "sql_server", "oracle"];

/// Finds the base scenario's pool through which `caller` calls `callee`. Returns its name, its size, and whether that
/// size is known rather than guessed.
fn configured<'a>(base: &Base<'a>, (caller, callee): (usize, usize)) -> Option<(&'a str, usize, bool)> {
    let mut sites = base.endpoints_of(caller).iter().flat_map(|endpoint| &endpoint.sites);
    let name = sites.find_map(|site| site.pool.filter(|_| site.service == callee))?;
    let limit = base.scenario.components.get(name)?.properties().application_limit()?;
    let path = format!("{}.{}", component_path(name), limit.setting);
    Some((name, limit.size, base.span(&path).is_none() || !base.is_unknown(&path)))
}

/// Whether the service's spans show SQL queries to `callee`, but no statement that begins or ends a transaction.
fn may_hide_transactions(subject: &Subject<'_>, callee: usize) -> bool {
    let calls = subject.requests.iter().flat_map(|index| &subject.traced.requests[*index].calls);
    let service = |call: &Call| call.callee.map(|index| subject.traced.requests[index as usize].service as usize);
    let actions = calls.filter(|call| service(call) == Some(callee)).filter_map(|call| {
        match &subject.traced.operation(call.operation).protocol {
            Protocol::Database { system, action, .. } if SQL.iter().any(|name| system.contains(name)) => Some(*action),
            _ => None,
        }
    });
    let actions = BTreeSet::from_iter(actions);
    !actions.is_empty() && !actions.contains(&DatabaseAction::Begin) && !actions.contains(&DatabaseAction::End)
}

pub(super) fn infer(subject: &Subject<'_>, base: &Base<'_>, model: &mut Model) {
    let timelines = || subject.requests.iter().map(|index| &subject.timelines[*index]);
    let databases: BTreeSet<usize> = timelines().flat_map(|timeline| &timeline.holds).map(|hold| hold.0).collect();
    let callees: Vec<usize> = model.links.keys().filter(|link| link.0 == subject.service).map(|link| link.1).collect();
    for callee in callees {
        let link = (subject.service, callee);
        let caller = model.services[subject.service].name.clone();
        let configured = configured(base, link);
        let name = configured
            .map_or_else(|| format!("{caller}-{}-pool", model.services[callee].name), |pool| pool.0.to_owned());
        let holds = |index: usize| subject.timelines[index].holds.iter().filter(move |hold| hold.0 == callee);
        let overlap = Overlap::new(&subject.groups(&|index, _| holds(index).map(|hold| (hold.1, hold.2)).collect()));
        let peak = subject.per_replica(overlap.peak());
        // Ignore a concurrency limit that equals the worker count: the workers explain it, so it is no evidence of a
        // pool.
        let workers = base.service(subject.service).and_then(|settings| settings.workers);
        let ceiling = overlap
            .ceiling()
            .filter(|ceiling| subject.is_complete && workers != Some(subject.per_replica(ceiling.limit) as u32));
        let size = match (ceiling, configured) {
            (Some(ceiling), _)
                if configured.is_none_or(|pool| !pool.2 || pool.1 != subject.per_replica(ceiling.limit)) =>
            {
                let evidence = format!(
                    "{} requests waited for a connection in {}",
                    count(ceiling.handovers as f64),
                    subject.traced.files
                );
                Some((subject.per_replica(ceiling.limit), Mark::Measured(evidence)))
            }
            (None, Some((_, size, false))) if size < peak => Some((peak, Mark::Guess)),
            _ => None,
        };
        tracing::debug!(pool = name, ?configured, peak, inferred = ?size, "sized a connection pool");
        if let (Some((_, before, true)), Some((size, _))) = (configured, &size) {
            model.notes.push(format!(
                "{name} had {before} connections per replica, but the traces show {size}, which are used"
            ));
        }
        // Warn about an unknown pool size only if the base scenario defines the calling service. A service known only
        // from telemetry gets one general warning instead.
        let is_unknown = configured.is_none_or(|pool| !pool.2) && base.service(subject.service).is_some();
        if databases.contains(&callee) && ceiling.is_none() && is_unknown {
            let assumed = configured.map_or("no limit is".to_owned(), |pool| format!("{} are", pool.1.max(peak)));
            let limit = format!(
                "the size of its pool for {} is unknown; the traces show {peak} connections per replica, and {assumed} \
                 assumed",
                model.services[callee].name
            );
            model.add_unknown(&caller, limit, "add the pool's size to its environment, or set `max` of a `Pool`");
        }
        if databases.contains(&callee) && ceiling.is_none() && configured.is_none_or(|pool| !pool.2) {
            model.links.entry(link).or_default().may_reconnect = RECONNECTING.contains(&subject.language());
        }
        model.links.entry(link).or_default().may_hide_transactions = may_hide_transactions(subject, callee);
        let has_pool = configured.is_some() || size.is_some();
        report_interrupted(subject, callee, has_pool.then_some(&name), model);
        if has_pool {
            if databases.contains(&callee) && timelines().any(|timeline| timeline.has_parallel_queries) {
                let limit = "the parallel queries of a request are modelled as holding one connection".to_owned();
                model.add_unknown(&name, limit, "divide its `max` by their number");
            }
            model.links.entry(link).or_default().pool = Some(Pool { name, size });
        }
    }
}

/// Warns if requests make another call between two database queries, since traces cannot show whether they hold the
/// connection meanwhile.
fn report_interrupted(subject: &Subject<'_>, database: usize, pool: Option<&String>, model: &mut Model) {
    let requests = subject.requests.iter().filter(|index| subject.timelines[**index].interrupted == Some(database));
    let share = requests.count() as f64 / subject.requests.len() as f64;
    if share >= INTERRUPTED_MIN {
        let caller = model.services[subject.service].name.clone();
        let database = &model.services[database].name;
        let limit = format!(
            "{} of its requests make another call between two queries to {database}, and are assumed to return their \
             connection to {} meanwhile; if they keep it, a slow call exhausts the pool",
            percent(share),
            pool.map_or("the pool", String::as_str)
        );
        model.add_unknown(&caller, limit, "trace its transactions or checkouts, or put these steps in one `Use`");
    }
}

/// Removes a database's inferred lock if it admits as many requests as the callers' pools have connections in total.
/// What looked like a lock is then the wait for those pools, which is already modelled.
pub(super) fn remove_double_limits(base: &Base<'_>, model: &mut Model) {
    for callee in 0..model.services.len() {
        let connections = |link: &(usize, usize)| {
            let (_, size, is_known) = configured(base, *link)?;
            is_known.then_some(size * base.service(link.0)?.replica_count() as usize)
        };
        let total: Option<usize> = model.links.keys().filter(|link| link.1 == callee).map(connections).sum();
        model.services[callee].lock.take_if(|lock| Some(lock.holders) == total);
    }
}

//! Detects the limitations of the models that can turn a failure into a pass in this scenario.

use models::chaos::Hits;

use super::gaps::KnownGap;
use crate::schema::{Exposure, Fault, Scenario, Step, split_reference, walk};
use crate::text::{Code, Problem, key};

pub(super) fn gaps(scenario: &Scenario) -> Vec<KnownGap> {
    let mut gaps = Vec::new();
    for (index, fault) in scenario.faults.iter().enumerate() {
        gaps.extend(idle_connections(scenario, index, fault));
        gaps.extend(connections_to_lost_primary(scenario, index, fault));
        gaps.extend(slow_metric_source(scenario, index, fault));
        gaps.extend(watchers_in_lost_zone(scenario, index, fault));
    }
    gaps.extend(super::late_heartbeats::gaps(scenario));
    gaps.extend(locking_migrations(scenario));
    gaps.extend(pooled_fresh_reads(scenario));
    gaps.extend(scenario.components.keys().filter_map(|name| uncounted_connections(scenario, name)));
    gaps
}

fn gap(path: String, message: String, help: &str, service: &str, event: Exposure) -> KnownGap {
    KnownGap::new(Problem::new(Code::Unmeasured, path, message).help(help), Some(service), &[event])
}

/// Long-lived clients send nothing once they are connected, so they do not notice a server that keeps their
/// connections open but no longer works.
fn idle_connections(scenario: &Scenario, index: usize, fault: &Fault) -> Option<KnownGap> {
    let keeps_connections = fault.what.properties().keeps_connections_open;
    let service = fault.target.service.as_deref().filter(|_| keeps_connections)?;
    let only_connect = !scenario.workloads.is_empty() && scenario.workloads.values().all(|own| own.clients.is_some());
    let message =
        format!("connected clients send no messages, so they do not notice {} on {service}", fault.what.name());
    let help = "add a workload with a `rate` for their messages";
    only_connect.then(|| gap(format!("faults[{index}].what"), message, help, service, Exposure::Fault))
}

/// Calls that are balanced per request follow a failover at once. A real client of a database keeps using its
/// connection until TCP gives up, if the old primary is lost without a reset.
fn connections_to_lost_primary(scenario: &Scenario, index: usize, fault: &Fault) -> Option<KnownGap> {
    let is_silent = fault.what.properties().is_silent;
    let name = fault.target.service.as_deref().filter(|_| is_silent)?;
    let service = scenario.services.get(name)?;
    let mut clients = scenario.services.values().filter_map(|caller| caller.upstreams.get(name));
    let has_connections = clients.any(|client| client.is_balanced_per_request());
    let mut kept =
        scenario.kept_by(service).into_iter().filter_map(|index| scenario.components[index].properties().data);
    let follows_at_once = kept.any(|data| data.primary.is_none_or(|primary| primary.notifies_clients));
    let is_exposed = has_connections && service.replica_count() > 1 && follows_at_once;
    let message = format!(
        "the callers of {name} follow a failover at once, but real ones can keep their connection to a lost primary \
         for 15 minutes"
    );
    let help = match super::connections::has_one_primary(scenario, name, service) {
        true => "set `balancing: L4` on those connections",
        false => "test those connections with `balancing: L4`, on one shard with `reads: Leader`",
    };
    is_exposed.then(|| gap(format!("faults[{index}].what"), message, help, name, Exposure::Fault))
}

/// Separate Sentinels never fail, but real ones keep a majority after the loss of any zone only in three zones or more.
/// The same holds for regions.
fn watchers_in_lost_zone(scenario: &Scenario, index: usize, fault: &Fault) -> Option<KnownGap> {
    let zones: u16 = scenario.regions.values().map(|region| region.zones).sum();
    let is_place = fault.target.service.is_none();
    let hits_region = fault.what.hits() == Hits::Regions || is_place && fault.target.region.is_some();
    let hits_zone = fault.what.hits() == Hits::Zones || is_place && fault.target.zone.is_some();
    let places = match (hits_zone, hits_region) {
        (true, _) if zones == 2 => "zones",
        (false, true) if scenario.regions.len() == 2 => "regions",
        _ => return None,
    };
    let (name, _) = scenario
        .components
        .iter()
        .find(|(_, component)| component.properties().primary().is_some_and(|primary| primary.has_separate_watchers))?;

    let message = format!("the Sentinels of {name} never fail, but one of two {places} has the majority of real ones");
    let problem = Problem::new(Code::Unmeasured, format!("faults[{index}].target"), message);
    Some(KnownGap::new(problem.help(format!("use three {places}, or remove `separate`")), None, &[]))
}

/// A pool connects only to the leader, so its reads miss no write, although the followers are meant to serve them.
fn pooled_fresh_reads(scenario: &Scenario) -> Vec<KnownGap> {
    let mut gaps = Vec::new();
    for (pool, component) in &scenario.components {
        let Some(server) = component.connects_to().and_then(|name| scenario.services.get(name)) else { continue };
        let mut kept = scenario.kept_by(server).into_iter().map(|index| scenario.components[index].properties());
        let reads_followers =
            kept.any(|properties| properties.primary().is_some_and(|primary| !primary.serves_all_reads));

        let mut has_fresh_read = false;
        for steps in server.endpoints.values() {
            walk("", steps, &mut |_, step| {
                has_fresh_read |= matches!(step, Step::Use(usage) if usage.to.as_deref() == Some("fresh_read"));
            });
        }
        if reads_followers && has_fresh_read {
            let message =
                format!("{pool} connects only to the leader, so a `fresh_read` through it never meets any lag");
            let problem = Problem::new(Code::Unmeasured, format!("components.{}", key(pool)), message);
            gaps.push(KnownGap::new(problem.help("remove the pool, or set `reads: Leader`"), None, &[]));
        }
    }
    gaps
}

/// Unless a hosted cache states its `connections`, only the lookups in progress count towards the limit of its host.
fn uncounted_connections(scenario: &Scenario, name: &str) -> Option<KnownGap> {
    let component = &scenario.components[name];
    let host = split_reference(component.host_endpoint()?).0;
    let limit = scenario.services.get(host)?.connections?;
    component.properties().cache.filter(|cache| cache.connections.is_none())?;

    let mut workers = 0_u64;
    for service in scenario.services.values() {
        if service.endpoints.values().any(|steps| scenario.uses(steps, name).next().is_some()) {
            let replicas = service.autoscaler.limits().map_or(service.replica_count(), |limits| limits.max);
            workers += u64::from(replicas) * u64::from(service.workers.unwrap_or(1));
        }
    }

    let message =
        format!("{host} accepts {limit} connections, and the {workers} workers that use {name} may keep one each");
    let problem = Problem::new(Code::Unmeasured, format!("components.{}", key(name)), message)
        .help("set its `connections` to the number that each calling replica keeps open");
    (workers > u64::from(limit)).then(|| KnownGap::new(problem, None, &[]))
}

/// The source of a metric needs no time for a query, so only the network can make one time out.
fn slow_metric_source(scenario: &Scenario, index: usize, fault: &Fault) -> Option<KnownGap> {
    let is_slow = fault.what.properties().slowdown.is_some();
    let source = fault.target.service.as_deref().filter(|_| is_slow)?;
    let (scaled, _) = scenario.services.iter().find(|(name, service)| {
        let sources = service.metric_sources(name);
        sources.iter().any(|own| own.source.service.as_deref() == Some(source))
    })?;
    let message =
        format!("the autoscaler of {scaled} does not notice that {source} is slow, but its queries can time out");
    let help = "use `Pause` to test queries that time out";
    Some(gap(format!("faults[{index}].what"), message, help, source, Exposure::Fault))
}

/// A transaction holds up a migration only from its first query, but a `Sleep` before that may stand for a long query.
fn locking_migrations(scenario: &Scenario) -> impl Iterator<Item = KnownGap> {
    scenario.releases.iter().enumerate().filter_map(|(index, release)| {
        let migration = release.version.migration.as_ref().filter(|migration| migration.locks)?;
        let holder = long_transaction(scenario, &migration.of)?;
        let message = format!(
            "the migration of {} does not wait for the transactions of {holder} while they sleep before their first query",
            key(&migration.of)
        );
        let help =
            "if that `Sleep` stands for a query, put a call to the database before it";
        let path = format!("releases[{index}].version.migration");
        Some(gap(path, message, help, &release.service, Exposure::Release))
    })
}

/// The first service that waits, in a `Sleep` step, at the start of a transaction of `database`.
fn long_transaction<'a>(scenario: &'a Scenario, database: &str) -> Option<&'a String> {
    let waits = |step: &Step| {
        let Step::Use(usage) = step else { return false };
        usage.of == database
            && usage.to.as_deref() == Some("transaction")
            && matches!(usage.steps.iter().find(|nested| !matches!(nested, Step::Work(_))), Some(Step::Sleep(_)))
    };
    let (name, _) = scenario.services.iter().find(|(_, service)| {
        let mut found = false;
        service.endpoints.values().for_each(|steps| walk("", steps, &mut |_, step| found |= waits(step)));
        found
    })?;
    Some(name)
}

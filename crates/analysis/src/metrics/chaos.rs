//! Metrics and tables for faults: injections, time to detect and recover, steady-state checks, and the event journal.

use gameday_engine::measure::Measure;
use gameday_engine::measure::chaos::{AROUND, ActionRecord, ChaosMeter, InjectionRecord};
use gameday_engine::measure::cluster::ClusterMeter;
use gameday_engine::measure::cluster::RecoveryEnd;
use gameday_loader::layout::{Caller, Layout};
use models::requests::attribution::Mechanism;
use models::self_healing::Affected;
use sim_core::logs::{Action, Injection, JournalEntry, JournalEvent};
use sim_core::metric_value::{Metric, MetricValue};
use sim_core::order::Order;
use sim_core::results::{DegradedPeriod, Group, Series};
use sim_core::{SimDuration, Time, metric};

use super::achieved_slowdown::achieved_slowdowns;
use super::{Replication, faults_without_effect, mean};

/// The percentages of good requests before an injection, during it, and after it.
const GOOD_SHARES: [&str; 3] = [metric::GOOD_BEFORE, metric::GOOD_DURING, "good.after"];

/// The maximum number of targets per injection that a table names.
const NAMED: usize = 5;

/// The metrics of each fault, action and steady-state check.
pub(super) fn metrics(
    layout: &Layout<'_>,
    replication: &Replication,
    incidents: &[DegradedPeriod],
) -> Vec<MetricValue> {
    let chaos = &replication.measure.chaos;
    let slowdowns = achieved_slowdowns(layout, replication);
    let mut list = Vec::new();
    for (index, (title, spec)) in layout.faults.iter().zip(layout.scenario.injections()).enumerate() {
        list.extend(faults_without_effect::metrics(layout, replication, incidents, (index, &spec)));
        if spec.people.is_some() {
            continue;
        }
        let injections: Vec<&InjectionRecord> =
            chaos.injections.iter().filter(|record| usize::from(record.fault.0) == index).collect();
        let metric = |metric: &str, unit, value| MetricValue::new("fault", title, metric, unit, value);
        let since = |time_of: fn(&InjectionRecord) -> Option<Time>| {
            mean(injections.iter().filter_map(|record| time_of(record).map(|at| at.since(record.begun).as_secs_f64())))
        };
        list.push(metric("strikes", "strikes", injections.len() as f64));
        list.push(metric("victims", "victims", injections.iter().map(|record| f64::from(record.victims)).sum()));
        let detected = injections.iter().filter(|record| record.detected.is_some()).count();
        list.push(metric("detected", "strikes", detected as f64));
        list.push(metric(metric::DETECT_MEAN, "s", since(|record| record.detected)).lower());
        list.push(metric(metric::RECOVER_MEAN, "s", since(|record| record.recovered)).lower());
        let shares: Vec<_> = injections.iter().map(|record| good(chaos, record, replication.end)).collect();
        for (at, name) in GOOD_SHARES.into_iter().enumerate() {
            list.push(metric(name, "%", mean(shares.iter().filter_map(|shares| shares[at]))).higher());
        }
        list.extend(slowdowns.iter().filter(|slowdown| slowdown.fault == index).flat_map(|found| found.metrics(title)));
    }
    for (index, name) in layout.scenario.steady_state.keys().enumerate() {
        let metric = |metric: &str, unit, value| MetricValue::new("check", name, metric, unit, value);
        let (times, span) = chaos.broken(index, replication.end);
        list.push(metric("breaks", "times", times as f64).lower());
        list.push(metric("broken", "s", span.as_secs_f64()).lower());
    }
    list
}

/// The percentage of good requests in the minute before an injection, during it, and in the minute after it.
fn good(chaos: &ChaosMeter, injection: &InjectionRecord, end: Time) -> [Option<f64>; 3] {
    periods(injection, end).map(|(from, to)| chaos.good(from, to))
}

/// The number of requests behind `share`, if it is one of the [`GOOD_SHARES`] of a fault.
pub(super) fn requests_behind(layout: &Layout<'_>, replication: &Replication, share: &Metric) -> Option<u64> {
    let period = GOOD_SHARES.iter().position(|name| *name == share.name)?;
    let fault = layout.faults.iter().position(|name| *name == share.subject)?;
    let chaos = &replication.measure.chaos;

    let mut requests = 0;
    let mut counted_until = Time::ZERO;
    for record in chaos.injections.iter().filter(|record| usize::from(record.fault.0) == fault) {
        let (from, to) = periods(record, replication.end)[period];
        requests += chaos.counts(from.max(counted_until), to).1;
        counted_until = counted_until.max(to);
    }
    Some(requests)
}

fn periods(injection: &InjectionRecord, end: Time) -> [(Time, Time); 3] {
    let begun = injection.begun;
    let over = injection.ended.unwrap_or(end);
    // An instantaneous fault is treated as lasting one minute.
    let until = if over == begun { (begun + AROUND).min(end) } else { over };
    let before = Time::from_nanos(begun.as_nanos().saturating_sub(AROUND.as_nanos()));
    [(before, begun), (begun, until), (until, (until + AROUND).min(end))]
}

/// The names of an injection's first few pods or nodes, and the number of the others. If it hit none, the names of its
/// Raft members.
fn victims(layout: &Layout<'_>, cluster: &ClusterMeter, record: &InjectionRecord) -> String {
    if record.hit.is_empty() {
        let members = record.reach.members.iter().map(|(group, id)| layout.member(*group, *id));
        return members.collect::<Vec<_>>().join("; ");
    }
    let mut named: Vec<String> =
        record.hit.iter().take(NAMED).map(|victim| affected(layout, cluster, *victim)).collect();
    let more = (record.victims as usize).saturating_sub(named.len());
    if more > 0 {
        named.push(format!("{more} more"));
    }
    named.join(" ")
}

/// The name of a pod or node in healing.csv and other tables.
pub(super) fn affected(layout: &Layout<'_>, cluster: &ClusterMeter, affected: Affected) -> String {
    match affected {
        Affected::Pod(replica_set, serial) => format!("{}-{serial}", layout.pods[usize::from(replica_set.0)].name),
        Affected::Node(node) => cluster.node_name(node),
    }
}

/// The period, targets, times to detect and recover, and impact on requests of each injection.
pub(super) fn faults(layout: &Layout<'_>, replication: &Replication) -> Vec<Injection> {
    let chaos = &replication.measure.chaos;
    let injection = |record: &InjectionRecord| {
        let [good_before_pct, good_during_pct, good_after_pct] = good(chaos, record, replication.end);
        let [_, (from, to), _] = periods(record, replication.end);
        let (good_count, all) = chaos.counts(from, to);
        let since_start = |time: Time| time.since(record.begun).as_secs_f64();
        Injection {
            fault: layout.faults[usize::from(record.fault.0)].clone(),
            number: record.injection.0,
            begun_s: record.begun.as_secs_f64(),
            ended_s: record.ended.map(Time::as_secs_f64),
            victims: record.victims,
            hit: victims(layout, &replication.measure.cluster, record),
            detect_s: record.detected.map(since_start),
            recover_s: record.recovered.map(since_start),
            good_before_pct,
            good_during_pct,
            good_after_pct,
            bad_during: all - good_count,
        }
    };
    chaos.injections.iter().map(injection).collect()
}

/// The strength of each fault that a nemesis has changed, in each sampling interval in which the fault was active.
pub(super) fn strengths(layout: &Layout<'_>, measure: &Measure) -> Option<Series> {
    let mut groups = Vec::new();
    for (id, log) in &measure.chaos.strengths {
        let injections = Vec::from_iter(measure.chaos.injections.iter().filter(|record| record.fault == *id));
        let mut group =
            Group { subject: layout.faults[usize::from(id.0)].clone(), t_s: Vec::new(), values: vec![Vec::new()] };

        for step in &measure.run.steps {
            let is_active = injections
                .iter()
                .any(|record| record.begun < step.end && record.ended.is_none_or(|ended| ended > step.start()));
            let latest = log[..log.partition_point(|(time, _)| *time < step.end)].last();
            group.t_s.push(step.end.as_secs_f64());
            group.values[0].push(latest.filter(|_| is_active).map_or(f64::NAN, |(_, strength)| *strength));
        }
        groups.push(group);
    }
    (!groups.is_empty()).then(|| Series::new("strength", "fault", &[("strength", "strength")], groups))
}

/// The operator actions, with the time at which each was reverted.
pub(super) fn actions(layout: &Layout<'_>, replication: &Replication) -> Vec<Action> {
    let action = |record: &ActionRecord| Action {
        action: layout.faults[usize::from(record.action.0)].clone(),
        done_s: record.done.as_secs_f64(),
        ended_s: record.ended.map(Time::as_secs_f64),
    };
    replication.measure.chaos.actions.iter().map(action).collect()
}

/// The chronological log of faults, operator actions and the system's reactions.
pub fn journal(layout: &Layout<'_>, measure: &Measure) -> Vec<JournalEntry> {
    let chaos = &measure.chaos;
    let cluster = &measure.cluster;
    let check =
        |index: u16| layout.scenario.steady_state.get_index(usize::from(index)).map_or("", |(name, _)| name.as_str());
    // The second field orders simultaneous entries, so that an injection precedes its consequences.
    let mut entries: Vec<(Time, u8, JournalEntry)> = Vec::new();
    let mut note = |time: Time, order: u8, event: JournalEvent, subject: &str, details: String| {
        entries.push((
            time,
            order,
            JournalEntry { t_s: time.as_secs_f64(), event, subject: subject.to_owned(), details },
        ));
    };
    for record in &chaos.injections {
        let title = &layout.faults[usize::from(record.fault.0)];
        note(record.begun, 0, JournalEvent::Injected, title, victims(layout, cluster, record));
        if let Some(ended) = record.ended.filter(|ended| *ended > record.begun) {
            note(ended, 3, JournalEvent::FaultEnded, title, format!("strike {}", record.injection.0));
        }
    }
    for action in &chaos.actions {
        let title = &layout.faults[usize::from(action.action.0)];
        note(action.done, 2, JournalEvent::Action, title, String::new());
        if let Some(ended) = action.ended.filter(|ended| *ended > action.done) {
            note(ended, 3, JournalEvent::ActionReverted, title, String::new());
        }
    }
    for (time, (index, holds)) in &chaos.steady.0 {
        note(
            *time,
            1,
            if *holds { JournalEvent::SteadyStateMet } else { JournalEvent::SteadyStateViolated },
            check(index.0),
            String::new(),
        );
    }
    if let Some((time, index)) = chaos.halted {
        note(
            time,
            2,
            JournalEvent::Halted,
            check(index.0),
            "all faults were stopped, and no more are injected".to_owned(),
        );
    }
    for (time, (policy, turn)) in &measure.breaker_transitions.0 {
        let name = measure.policies.get(policy).map_or("", |policy| &policy.name);
        note(*time, 2, JournalEvent::Breaker, name.trim_start_matches("CircuitBreaker "), turn.label().to_owned());
    }
    for (group_id, leaders) in &cluster.leaders {
        let (name, group) = layout.consensus_group(*group_id);
        let seats = layout.member_locations(&group);
        for (time, leader) in &leaders.log.0 {
            let member = leader.map_or_else(|| name.clone(), |id| layout.member(*group_id, id));
            let place = leader.and_then(|id| seats[id.index()]).map(|seat| layout.place(seat));
            note(
                *time,
                2,
                if leader.is_some() { JournalEvent::NewLeader } else { JournalEvent::NoLeader },
                &member,
                place.unwrap_or_default(),
            );
        }
    }
    for (time, (group_id, member)) in &cluster.replaced.0 {
        note(*time, 2, JournalEvent::MemberReplaced, &layout.member(*group_id, *member), String::new());
    }
    for (log, what) in [(&cluster.elected, JournalEvent::Elected), (&cluster.stepped_down, JournalEvent::SteppedDown)] {
        for (time, leader) in &log.0 {
            note(*time, 2, what, &affected(layout, cluster, *leader), String::new());
        }
    }
    for (mechanism, times) in &cluster.mechanisms {
        let (id, what, how) = match *mechanism {
            Mechanism::TwoPrimaries(id) => {
                (id, JournalEvent::TwoPrimaries, "the former one acknowledges writes that are lost")
            }
            Mechanism::LossyFailover(id) => (id, JournalEvent::WritesLost, "the new leader had not received them"),
            Mechanism::LeaderWithoutData(id) => (id, JournalEvent::WritesLost, "the leader restarted without them"),
            _ => continue,
        };
        // A mechanism that stays at work is recorded every second.
        for stretch in times.chunk_by(|earlier, later| later.since(*earlier).as_secs_f64() < 3.0) {
            let name = layout.caller(Caller::Component(id));
            note(stretch[0], 3, what, name, how.to_owned());

            let end = stretch[stretch.len() - 1] + SimDuration::from_secs(1);
            if matches!(mechanism, Mechanism::TwoPrimaries(_)) && end.since(Time::ZERO) < layout.scenario.duration {
                note(end, 3, JournalEvent::OnePrimary, name, "the former one acknowledges no more writes".to_owned());
            }
        }
    }
    for (time, (pod, service)) in &cluster.missing_dependencies.0 {
        let (needed, _) = layout.scenario.services.get_index(usize::from(service.0)).expect("the service exists");
        note(
            *time,
            4,
            JournalEvent::CannotStart,
            &affected(layout, cluster, *pod),
            format!("dependency {needed} is unavailable"),
        );
    }
    for (time, renewed) in &cluster.dns_updates.0 {
        note(*time, 2, if *renewed { JournalEvent::DnsRenewed } else { JournalEvent::DnsStale }, "API", String::new());
    }
    for (time, (group_id, rule)) in &cluster.violations.0 {
        note(*time, 2, JournalEvent::Violation, layout.consensus_settings(*group_id).0, rule.label().to_owned());
    }
    for (time, release, entry) in &measure.releases.log {
        let share = entry.share.map(|share| format!("at {share}%"));
        let reason = entry.reason.map(|reason| format!("({})", reason.label()));
        let how = [Some(entry.phase.label().to_owned()), share, reason].into_iter().flatten().collect::<Vec<_>>();
        note(*time, 3, JournalEvent::Release, &layout.releases[usize::from(release.0)], how.join(" "));
    }
    for (time, (recovery, end)) in &cluster.recoveries.0 {
        let what = match end {
            RecoveryEnd::Succeeded => JournalEvent::Healed,
            RecoveryEnd::Failed => JournalEvent::NotHealed,
            RecoveryEnd::Unfinished => JournalEvent::NotHealedYet,
        };
        let incident = recovery.incident;
        // Round the duration for readability. healing.csv has the exact value.
        let grain = if recovery.took < SimDuration::from_secs(60) { 1_000_000 } else { 1_000_000_000 };
        let took = SimDuration::from_nanos(recovery.took.as_nanos() / grain * grain);
        let how = format!("{} ({}), {took}", incident.action.label(), incident.cause.label());
        note(*time, 4, what, &affected(layout, cluster, incident.affected), how);
    }
    for (time, scaling) in &cluster.scalings.0 {
        let subject = &layout.pods[usize::from(scaling.replica_set.0)].name;
        note(*time, 5, JournalEvent::Scaled, subject, format!("{} to {}", scaling.from, scaling.to));
    }
    entries.order_by_key(|(time, order, _)| (*time, *order));
    entries.into_iter().map(|(.., entry)| entry).collect()
}

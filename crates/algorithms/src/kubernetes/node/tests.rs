use insta::assert_snapshot;
use sim_core::{SimDuration, Time};

use super::lifecycle::{Effect, Lifecycle, LifecycleSettings, NodeView};
use crate::place::{NodeId, ZoneId};

fn at(secs: u64) -> Time {
    Time::ZERO + SimDuration::from_secs(secs)
}

/// Runs the controller every 5 s and returns a transcript, in which equal effects are grouped. `zones` gives the node
/// count of each zone, and node numbers continue from one zone to the next. For each node, `down` returns the start and
/// end, in seconds, of the time in which it does not renew its lease.
fn script(zones: &[u32], until: u64, down: impl Fn(u16, u32) -> Option<(u64, u64)>) -> String {
    let mut lifecycle = Lifecycle::new(LifecycleSettings::default());
    let mut views = Vec::new();
    for (zone, &nodes) in zones.iter().enumerate() {
        for _ in 0..nodes {
            let node = NodeId(views.len() as u32);
            views.push(NodeView { node, zone: ZoneId(zone as u16), created: Time::ZERO, heartbeat: None });
        }
    }
    let mut transcript = String::new();
    for second in (0..=until).step_by(5) {
        if second % 10 == 0 {
            for view in &mut views {
                if !down(view.zone.0, view.node.0).is_some_and(|(from, to)| (from..to).contains(&second)) {
                    view.heartbeat = Some((at(second), true));
                }
            }
        }
        let mut effects = Vec::new();
        lifecycle.monitor(at(second), &views, &mut effects);
        for line in lines(&effects) {
            transcript += &format!("{:>8}  {line}\n", at(second).to_string());
        }
    }
    transcript
}

fn lines(effects: &[Effect]) -> Vec<String> {
    let mut lines: Vec<(&str, Vec<u32>)> = Vec::new();
    let mut others = Vec::new();
    for &effect in effects {
        let (name, NodeId(id)) = match effect {
            Effect::Unreachable { node } => ("unreachable", node),
            Effect::NotReady { node } => ("not ready", node),
            Effect::Ready { node } => ("ready", node),
            Effect::Taint { node } => ("taint", node),
            Effect::Untaint { node } => ("untaint", node),
            Effect::Evict { node } => ("evict", node),
            Effect::Zone { zone, state } => {
                others.push(format!("zone {}: {state:?}", zone.0));
                continue;
            }
        };
        match lines.iter_mut().find(|(other, _)| *other == name) {
            Some((_, ids)) => ids.push(id),
            None => lines.push((name, vec![id])),
        }
    }
    let line = |(name, ids): (&str, Vec<u32>)| format!("{name} {ids:?}");
    lines.into_iter().map(line).chain(others).collect()
}

#[test]
fn an_unreachable_node_is_evicted_and_later_recovers() {
    assert_snapshot!(script(&[3, 3], 500, |_, node| (node == 1).then_some((60, 450))), @r"
         0s  ready [0, 1, 2, 3, 4, 5]
         0s  zone 0: Normal
         0s  zone 1: Normal
    1min35s  unreachable [1]
    1min40s  taint [1]
    6min40s  evict [1]
    7min30s  ready [1]
    7min30s  untaint [1]
    ");
}

#[test]
fn a_failed_zone_is_evicted_at_one_node_per_ten_seconds() {
    assert_snapshot!(script(&[4, 4], 420, |zone, _| (zone == 0).then_some((60, 1_000))), @r"
         0s  ready [0, 1, 2, 3, 4, 5, 6, 7]
         0s  zone 0: Normal
         0s  zone 1: Normal
    1min35s  unreachable [0, 1, 2, 3]
    1min35s  zone 0: FullDisruption
    1min40s  taint [0]
    1min50s  taint [1]
       2min  taint [2]
    2min10s  taint [3]
    6min40s  evict [0]
    6min50s  evict [1]
       7min  evict [2]
    ");
}

#[test]
fn partial_disruption_stops_evictions_in_a_small_zone() {
    assert_snapshot!(script(&[8, 4], 300, |_, node| (node < 5).then_some((60, 200 + 10 * u64::from(node)))), @r"
         0s  ready [0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11]
         0s  zone 0: Normal
         0s  zone 1: Normal
    1min35s  unreachable [0, 1, 2, 3, 4]
    1min35s  zone 0: PartialDisruption
    3min20s  ready [0]
    3min20s  zone 0: Normal
    3min30s  ready [1]
    3min30s  taint [2]
    3min40s  ready [2]
    3min40s  untaint [2]
    3min40s  taint [3]
    3min50s  ready [3]
    3min50s  untaint [3]
    3min50s  taint [4]
       4min  ready [4]
       4min  untaint [4]
    ");
}

#[test]
fn partial_disruption_slows_evictions_in_a_large_zone() {
    let transcript = script(&[51, 4], 400, |_, node| (node < 30).then_some((60, 1_000)));
    let taints: Vec<&str> = transcript.lines().filter(|line| line.contains("taint")).collect();
    assert_snapshot!(taints.join("\n"), @r"
    1min40s  taint [0]
    3min20s  taint [1]
       5min  taint [2]
    6min40s  taint [3]
    ");
}

#[test]
fn no_pods_are_evicted_when_all_zones_are_down() {
    assert_snapshot!(script(&[2, 2], 300, |zone, node| {
        // Zone 0 fails at 60 s and zone 1 at 100 s. Once both are down, the existing taints are removed.
        Some((if zone == 0 { 60 } else { 100 }, if node == 3 { 1_000 } else { 200 }))
    }), @r"
         0s  ready [0, 1, 2, 3]
         0s  zone 0: Normal
         0s  zone 1: Normal
    1min35s  unreachable [0, 1]
    1min35s  zone 0: FullDisruption
    1min40s  taint [0]
    1min50s  taint [1]
    2min15s  unreachable [2, 3]
    2min15s  untaint [0, 1]
    2min15s  zone 1: FullDisruption
    3min20s  ready [0, 1, 2]
    3min20s  zone 0: Normal
    3min20s  zone 1: Normal
    3min30s  taint [3]
    ");
}

#[test]
fn a_new_node_without_heartbeats_is_unreachable_after_a_minute() {
    let mut lifecycle = Lifecycle::new(LifecycleSettings::default());
    let view = |node, heartbeat| NodeView { node: NodeId(node), zone: ZoneId(0), created: Time::ZERO, heartbeat };
    let mut transcript = String::new();
    for second in (0..=80).step_by(5) {
        let mut effects = Vec::new();
        // Node 1 reports that it is not ready from 30 s on.
        let nodes = [view(0, None), view(1, Some((at(second), second < 30))), view(2, Some((at(second), true)))];
        lifecycle.monitor(at(second), &nodes, &mut effects);
        for line in lines(&effects) {
            transcript += &format!("{second} {line}\n");
        }
    }
    assert_snapshot!(transcript, @r"
    0 ready [1, 2]
    0 zone 0: Normal
    30 not ready [1]
    30 taint [1]
    65 unreachable [0]
    65 taint [0]
    ");
}

#[test]
fn invalid_lifecycle_settings_are_rejected() {
    let defaults = LifecycleSettings::default();
    assert_eq!(defaults.validate(), Ok(()));
    let short_grace = LifecycleSettings { monitor_grace_period: SimDuration::from_secs(4), ..defaults.clone() };
    assert!(short_grace.validate().unwrap_err().to_string().starts_with("monitor_grace_period: "));
    let read: LifecycleSettings =
        crate::test_settings::read("(eviction_rate: \"6/min\", unhealthy_zone_threshold: \"55%\")").unwrap();
    assert_eq!(read, defaults);
}

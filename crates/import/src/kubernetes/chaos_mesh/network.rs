//! Reads the actions and the direction of a NetworkChaos.

use super::{Reader, seconds};
use crate::system::{Disruption, Injection, Selection};
use crate::yaml::{Node, ParseError};

impl Reader<'_, '_> {
    pub(super) fn network(
        &mut self,
        spec: &Node,
        selected: Vec<Selection>,
        template: &Injection,
    ) -> Result<(), ParseError> {
        if !spec.key("externalTargets").is_null() && spec.key("target").is_null() {
            spec.omit("only traffic between pods can be selected");
            return Ok(());
        }
        let selected: Vec<Option<Selection>> = selected.into_iter().map(Some).collect();
        let peers = match spec.key("target").is_null() {
            true => vec![None],
            false => self.selection(spec.key("target"))?.into_iter().map(Some).collect(),
        };
        let direction = spec.key("direction");
        let is_one_sided = spec.key("target").is_null() && spec.key("action").peek() != Some("partition");
        if is_one_sided && direction.peek().is_some_and(|direction| direction != "to") {
            return Err(direction.error("`to`, because Chaos Mesh rejects any other direction without a `target`"));
        }
        let is_part = |selection: &Option<Selection>| {
            selection.as_ref().is_some_and(|selection| selection.count.or(selection.percent).is_some())
        };
        // A simulated network fault can be limited to some of the receiving pods, but always affects all senders. If
        // one side of the experiment selects only some pods, make that side the receiver. It matters little whether the
        // request or the response is affected.
        let is_reversed = match direction.text().unwrap_or("to") {
            _ if selected.iter().any(is_part) => true,
            _ if peers.iter().any(is_part) => false,
            "from" => true,
            "to" | "both" => false,
            _ => return Err(direction.error("to, from or both")),
        };
        if is_reversed && peers.iter().any(is_part) {
            spec.at("target.mode").omit("all pods of the target are affected");
        }
        let (senders, receivers) = if is_reversed { (&peers, &selected) } else { (&selected, &peers) };
        for disruption in actions(spec)? {
            for (from, target) in senders.iter().flat_map(|from| receivers.iter().map(move |target| (from, target))) {
                if from.as_ref().zip(target.as_ref()).is_some_and(|(from, target)| from.workload == target.workload) {
                    spec.key("target").omit("traffic between the pods of one workload is not modelled");
                    continue;
                }
                self.injections.push(Injection {
                    what: disruption.clone(),
                    target: target.clone(),
                    from: from.as_ref().map(|from| from.workload.clone()),
                    is_both_ways: direction.text() == Some("both"),
                    ..template.clone()
                });
            }
        }
        Ok(())
    }
}

fn actions(spec: &Node) -> Result<Vec<Disruption>, ParseError> {
    let action = spec.key("action");
    let parts: &[&str] = match action.text() {
        Some("partition") => return Ok(vec![Disruption::Partition]),
        Some("netem") => &["delay", "loss", "corrupt", "duplicate", "rate"],
        Some(name @ ("delay" | "loss" | "corrupt" | "duplicate" | "bandwidth")) if !spec.key(name).is_null() => &[name],
        _ => {
            return Err(
                action.error("partition, netem, or delay, loss, corrupt, duplicate or bandwidth with its settings")
            );
        }
    };
    let mut all = Vec::new();
    for (name, node) in parts.iter().map(|name| (*name, spec.key(name))).filter(|(_, node)| !node.is_null()) {
        if node.key("correlation").peek().and_then(|text| text.parse().ok()) == Some(0.0) {
            node.key("correlation").accept();
        }
        match name {
            "delay" => {
                let delay = seconds(node.key("latency"))?.ok_or_else(|| node.error("a delay with a latency"))?;
                all.push(Disruption::Delay { seconds: delay, jitter: seconds(node.key("jitter"))?.unwrap_or(0.0) });
            }
            "duplicate" => node.omit("TCP discards duplicate packets"),
            // Model corruption as packet loss, because a corrupt packet fails its checksum and is retransmitted.
            "loss" | "corrupt" => {
                let percent = |text: &str| text.parse().ok().filter(|percent| (0.0..=100.0).contains(percent));
                let percent: f64 = node.key(name).read("a number from 0 to 100", percent)?.unwrap_or(0.0);
                let disruption =
                    if percent < 100.0 { Disruption::Loss(percent / 100.0) } else { Disruption::Partition };
                all.extend((percent > 0.0).then_some(disruption));
            }
            _ => {
                let rate = node.key("rate").read("a rate, such as 1mbps or 10mbit", bytes_per_second)?;
                let rate = rate.ok_or_else(|| node.error("a limit with a rate"))?;
                all.push(Disruption::Bandwidth { rate, queue: node.key("limit").count()? });
            }
        }
    }
    Ok(all)
}

/// A rate in the units of `tc`, where `bps` is bytes per second.
fn bytes_per_second(text: &str) -> Option<f64> {
    let text = text.to_ascii_lowercase();
    let (text, bytes) =
        text.strip_suffix("bps").map(|rest| (rest, 1.0)).or(text.strip_suffix("bit").map(|rest| (rest, 0.125)))?;
    let mut prefixes = [("k", 1e3), ("m", 1e6), ("g", 1e9), ("t", 1e12), ("", 1.0)].into_iter();
    let (number, factor) = prefixes.find_map(|(prefix, factor)| Some((text.strip_suffix(prefix)?, factor)))?;
    Some(number.trim().parse::<f64>().ok()? * factor * bytes).filter(|rate| (1.0..1e15).contains(rate))
}

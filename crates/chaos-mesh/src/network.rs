//! Writes the experiments on the network between pods.
//!
//! Chaos Mesh shapes the packets that leave a pod for the addresses of other pods. A request leaves for the address of
//! a Service, so it does not match. A delay or a loss between a caller and its callee is therefore applied to the
//! responses. A partition also drops packets where they arrive, so it keeps its direction.

use gameday_loader::layout::Caller;
use gameday_loader::schema::Target;
use import::chaos_mesh::Action;
use models::chaos::Disruption;
use serde_json::{Value, json};
use sim_core::{Distribution, Ratio, SimDuration};

use crate::pods::{Pods, is_place};
use crate::{STEPS_MAX, Step, Translator, duration, merged};

/// A token bucket drops every packet that is larger than the bucket, so that must hold a jumbo frame.
const BURST_BYTES_MIN: u64 = 10_000;

impl Translator<'_> {
    pub(crate) fn network_steps(&mut self, action: Action) -> Result<Vec<Step>, String> {
        let has_source = self.fault.from != Target::default();
        let has_target = self.fault.target != Target::default() || self.sides.is_drawn;
        if !self.sides.is_drawn && !self.fault.target.is_outside_pods() && self.fault.target.member.is_none() {
            self.note_new_pods();
        }

        let mut steps = Vec::new();
        if has_source && has_target {
            let senders = self.senders(&self.sides.sending_pods)?;
            let receivers = self.victims()?;
            if senders.len() * receivers.len() > STEPS_MAX {
                return Err(format!("it needs an experiment for each pair of services, which makes over {STEPS_MAX}"));
            }
            for receiver in receivers {
                for sender in &senders {
                    steps.extend(self.between(action, sender, &receiver)?);
                }
            }
        } else {
            for pods in if has_source { self.senders(&self.sides.sending_pods)? } else { self.victims()? } {
                steps.extend(self.on_interfaces(action, &pods, has_source)?);
            }
        }
        Ok(steps)
    }

    fn is_both_ways(&self) -> bool {
        match &self.fault.what {
            Disruption::Partition(partition) => !partition.one_way,
            Disruption::Latency(latency) => latency.both_ways,
            Disruption::Loss(loss) => loss.both_ways,
            Disruption::Reordering(reordering) => reordering.both_ways,
            Disruption::Bandwidth(bandwidth) => bandwidth.both_ways,
            _ => false,
        }
    }

    /// An experiment on all traffic of `pods`.
    fn on_interfaces(&mut self, action: Action, pods: &Pods, is_outgoing: bool) -> Result<Option<Step>, String> {
        if is_place(if is_outgoing { &self.fault.from } else { &self.fault.target }) {
            self.differ("The probes of the pods are affected too, which they are not in the simulation.");
        }
        if action != Action::Partition && !is_outgoing {
            self.differ(
                "Chaos Mesh affects the packets that the pods send, and the simulation those that they receive.",
            );
        }
        let direction = match action {
            Action::Partition if self.is_both_ways() => "both",
            Action::Partition if !is_outgoing => "from",
            _ => "to",
        };
        let settings = self.network_settings(pods, direction == "to" && self.is_both_ways())?;
        Ok(settings.map(|settings| self.step(action, pods, merged(settings, json!({ "direction": direction })))))
    }

    /// An experiment on the messages from `sender` to `receiver`.
    fn between(&mut self, action: Action, sender: &Pods, receiver: &Pods) -> Result<Option<Step>, String> {
        let is_client = |client: &Pods, server: &Pods| {
            action != Action::Partition
                && client.service != server.service
                && self.calls(&client.service, &server.service)
        };
        let is_request = is_client(sender, receiver);
        let is_response = is_client(receiver, sender);
        let (selected, peer) = if is_request && !is_response { (receiver, sender) } else { (sender, receiver) };

        if is_request && !is_response {
            self.differ(
                "Chaos Mesh cannot match the requests to a Service, so the file applies the fault to the responses.",
            );
        }
        let is_one_way = is_request || is_response || !self.is_both_ways();
        let route = json!({ "direction": if is_one_way { "to" } else { "both" }, "target": peer.spec() });
        let settings = self.network_settings(selected, is_one_way && self.is_both_ways())?;
        let picks = [selected.picks.as_slice(), &peer.picks].concat();
        Ok(settings.map(|settings| Step { picks, ..self.step(action, selected, merged(settings, route)) }))
    }

    /// Whether the service `caller` calls `callee`, by itself or through a component such as a pool.
    pub(crate) fn calls(&self, caller: &str, callee: &str) -> bool {
        let layout = self.layout;
        let endpoints = &layout.scenario.services[caller].endpoints;
        let is_caller = |site: Caller| match site {
            Caller::Service(id) => id == layout.service(caller),
            Caller::Component(_) => {
                endpoints.values().any(|steps| layout.scenario.uses(steps, layout.caller(site)).next().is_some())
            }
            Caller::Workload(_) | Caller::Probes => false,
        };
        layout.sites.iter().any(|site| site.callee == layout.service(callee) && is_caller(site.caller))
    }

    /// The action and its settings, or `None` if a script has taken away all its strength. If `is_doubled`, one
    /// direction must do the harm of both.
    fn network_settings(&mut self, pods: &Pods, is_doubled: bool) -> Result<Option<Value>, String> {
        let ways = if is_doubled { 2.0 } else { 1.0 };
        if is_doubled {
            self.differ("Chaos Mesh can affect only one direction here. A delay or a loss in it stands for both.");
        }

        let settings = match &self.fault.what {
            Disruption::Partition(_) => Some(json!({ "action": "partition" })),
            Disruption::Latency(latency) => self.delay(&latency.delay, latency.share, ways)?,
            Disruption::Loss(loss) => {
                let share = self.strength.unwrap_or(loss.share.fraction());
                let lost = if is_doubled { share * (2.0 - share) } else { share };
                (lost > 0.0).then(|| json!({ "action": "loss", "loss": { "loss": percent(lost) } }))
            }
            // netem delays every packet, except the share that it reorders.
            Disruption::Reordering(reordering) => {
                let share = self.strength.unwrap_or(reordering.share.fraction());
                let reorder = json!({ "reorder": percent(1.0 - share), "gap": 1 });
                let delay = json!({ "latency": duration(reordering.gap.scale(ways)), "reorder": reorder });
                (share > 0.0).then(|| json!({ "action": "delay", "delay": delay }))
            }
            Disruption::Bandwidth(bandwidth) => {
                let shared = self.strength.unwrap_or(bandwidth.per_second.count() as f64);
                if pods.count > 1 {
                    self.differ("The rate is divided evenly among the pods.");
                }
                let rate = (shared / pods.count.max(1) as f64).ceil() as u64;
                let sizes = [bandwidth.buffer, bandwidth.message];
                let [limit, buffer] = sizes.map(|size| size.count().clamp(BURST_BYTES_MIN, u32::MAX.into()));
                let limit = json!({ "rate": format!("{rate}bps"), "limit": limit, "buffer": buffer });
                shared.is_finite().then(|| json!({ "action": "bandwidth", "bandwidth": limit }))
            }
            _ => unreachable!("the table has no other fault on messages"),
        };
        Ok(settings)
    }

    fn delay(&mut self, delay: &Distribution, share: Ratio, ways: f64) -> Result<Option<Value>, String> {
        let configured = delay.mean(&self.inputs.recordings).ok_or("its delay has no finite mean")?;
        let mean = self.strength.unwrap_or(configured) * share.fraction() * ways;
        if mean <= 0.0 {
            return Ok(None);
        }

        let mut settings = json!({ "latency": duration(SimDuration::from_secs_f64(mean)) });
        match delay {
            Distribution::Constant(_) if share == Ratio::ONE => {}
            Distribution::Uniform { low, high } if share == Ratio::ONE => {
                settings["jitter"] = json!(duration((*high - *low).scale(0.5 * mean / configured)));
            }
            _ => self.differ("Every packet gets the mean delay, so the slowest requests are faster than in the run."),
        }
        Ok(Some(json!({ "action": "delay", "delay": settings })))
    }
}

fn percent(fraction: f64) -> String {
    ((fraction * 1e8).round() / 1e6).to_string()
}

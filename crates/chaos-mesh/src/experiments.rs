//! Writes the experiments on pods, their resources and their responses.

use gameday_loader::schema::{self, Service, Target, walk};
use import::chaos_mesh::{Action, Correspondence};
use models::chaos::{Disruption, Hits};
use serde_json::{Value, json};
use sim_core::{Ratio, SimDuration};

use crate::pods::Pods;
use crate::selector::{namespace_of, service_name};
use crate::{Step, Translator, duration, merged};

/// A scenario knows neither the port of a service nor the folder of its data, so the user must check these.
const PORT: u16 = 8080;
const VOLUME: &str = "/data";
/// The time that a database follower is taken to need for a write, in seconds.
const FLUSH_SECONDS: f64 = 0.001;

impl<'a> Translator<'a> {
    /// The experiments that stand for this injection. `rows` are those of its fault.
    pub(crate) fn steps(&mut self, rows: &[&Correspondence]) -> Result<Vec<Step>, String> {
        let mut steps = match rows[0].action {
            Action::DnsError => self.dns_steps()?,
            Action::HttpAbort => self.refusal_steps()?,
            action if self.fault.what.hits() == Hits::Messages => self.network_steps(action)?,
            _ => {
                let mut steps = Vec::new();
                for pods in self.victims()? {
                    steps.extend(self.pod_steps(&pods, rows[0].action)?);
                }
                steps
            }
        };
        steps.retain(|step| step.action.is_instant() || step.lasts >= SimDuration::from_millis(1));

        for step in &steps {
            let row = rows.iter().find(|row| row.action == step.action).expect("the table has each export");
            self.differ(row.difference);
        }
        if self.fault.new_pods || matches!(self.fault.what, Disruption::BrownOut(_)) {
            self.note_new_pods();
        }
        if self.fault.until.is_some() {
            self.differ("The fault lasts as long as in the run, whenever the condition of `until` is met.");
        }
        Ok(steps)
    }

    pub(crate) fn note_new_pods(&mut self) {
        self.differ("Chaos Mesh spares the pods that start during the fault, which the simulation does not.");
    }

    pub(crate) fn step(&self, action: Action, pods: &Pods, settings: Value) -> Step {
        let fault = usize::from(self.record.fault.0);
        Step {
            fault,
            begins: self.begins,
            lasts: self.lasts,
            action,
            pods: pods.clone(),
            picks: pods.picks.clone(),
            spec: merged(pods.spec(), settings),
        }
    }

    /// `usual` is the first action that the table has for the fault.
    fn pod_steps(&mut self, pods: &Pods, usual: Action) -> Result<Vec<Step>, String> {
        let strength = self.strength;
        let step = match &self.fault.what {
            _ if usual == Action::Partition => {
                Some(self.step(usual, pods, json!({ "action": "partition", "direction": "both" })))
            }
            Disruption::Crash(_) => Some(self.crash(pods)?),
            Disruption::DeletePods(_) => Some(self.deletion(pods, SimDuration::MAX)),
            Disruption::Reclaim(notice) => Some(self.deletion(pods, notice.0)),
            Disruption::CpuStress(stress) => self.cpu(pods, strength.unwrap_or(stress.0.fraction())),
            Disruption::Slow(slow) => self.slowdown(pods, strength.unwrap_or(slow.0)),
            Disruption::MemoryStress(stress) => {
                self.memory(pods, strength.map_or(stress.0.count(), |size| size as u64))
            }
            Disruption::DiskStress(stress) => self.disk(pods, strength.unwrap_or(stress.0)),
            Disruption::Errors(errors) => self.errors(pods, strength.unwrap_or(errors.0.fraction())),
            Disruption::BrownOut(brown_out) => {
                let both = [self.slowdown(pods, brown_out.slow), self.errors(pods, brown_out.errors.fraction())];
                return Ok(both.into_iter().flatten().collect());
            }
            Disruption::ClockSkew(skew) => {
                let offset = strength.map_or(skew.offset, SimDuration::from_secs_f64);
                if skew.drift > Ratio::ZERO && offset == SimDuration::ZERO {
                    return Err("Chaos Mesh can offset a clock, but cannot make it drift".to_owned());
                }
                if skew.drift > Ratio::ZERO {
                    self.differ("The clocks get their offset, but do not drift.");
                }
                let settings =
                    json!({ "timeOffset": format!("{}{}", if skew.behind { "-" } else { "" }, duration(offset)) });
                (offset > SimDuration::ZERO).then(|| self.in_container(Action::TimeOffset, pods, settings))
            }
            _ => unreachable!("the table has no other fault on pods"),
        };
        Ok(step.into_iter().collect())
    }

    fn service(&self, pods: &Pods) -> &'a Service {
        &self.layout.scenario.services[&pods.service]
    }

    /// An experiment in the container that the fault hits. Chaos Mesh spares a pod that has none of that name.
    fn in_container(&self, action: Action, pods: &Pods, mut settings: Value) -> Step {
        let main = self.service(pods).main_container(&pods.service);
        settings["containerNames"] = json!([self.fault.target.container.as_deref().unwrap_or(main)]);
        self.step(action, pods, settings)
    }

    fn crash(&self, pods: &Pods) -> Result<Step, String> {
        let named = |action: Action| json!({ "action": action.names().1 });
        match &self.fault.lasts {
            Some(_) if self.fault.target.container.is_some() => {
                Err("Chaos Mesh cannot keep one container of a pod down".to_owned())
            }
            Some(_) => Ok(self.step(Action::PodFailure, pods, named(Action::PodFailure))),
            None => Ok(self.in_container(Action::ContainerKill, pods, named(Action::ContainerKill))),
        }
    }

    fn deletion(&self, pods: &Pods, notice: SimDuration) -> Step {
        let own = self.service(pods).pod.termination.grace_period;
        let seconds = own.min(notice).as_secs_f64().ceil().max(1.0) as u64;
        self.step(Action::PodKill, pods, json!({ "action": "pod-kill", "gracePeriod": seconds }))
    }

    /// A stressor that takes this `share` of the CPU.
    fn cpu(&mut self, pods: &Pods, share: f64) -> Option<Step> {
        let service = self.service(pods);
        let mut sidecars = service.pod.containers.iter();
        let (limit, usable) = match sidecars.find(|sidecar| Some(&sidecar.name) == self.fault.target.container.as_ref())
        {
            Some(sidecar) => (sidecar.cpu_limit, Some(sidecar.usable_cores())),
            None => (service.pod.cpu_limit, service.usable_cores()),
        };
        if limit.is_none() {
            self.differ(
                "The pods have no CPU limit, so the stressor is sized by their `cores` or `workers`. It can saturate a \
                 small node and slow its other pods, or have no effect on a large one.",
            );
        }
        let cores = share * usable.unwrap_or(1.0);
        let cpu = json!({ "workers": cores.ceil() as u64, "load": (100.0 * cores / cores.ceil()).ceil() as u64 });
        (cores > 0.0).then(|| self.in_container(Action::Cpu, pods, json!({ "stressors": { "cpu": cpu } })))
    }

    /// Work takes four times as long if it gets only a quarter of the CPU.
    fn slowdown(&mut self, pods: &Pods, factor: f64) -> Option<Step> {
        self.differ(
            "Chaos Mesh cannot slow a process down, so a stressor takes most of its CPU. Waits keep their length.",
        );
        self.cpu(pods, 1.0 - 1.0 / factor)
    }

    fn memory(&self, pods: &Pods, bytes: u64) -> Option<Step> {
        let settings = json!({ "stressors": { "memory": { "workers": 1, "size": format!("{bytes}B") } } });
        (bytes > 0).then(|| self.in_container(Action::Memory, pods, settings))
    }

    fn disk(&mut self, pods: &Pods, factor: f64) -> Option<Step> {
        let recordings = &self.inputs.recordings;
        let mut waits = Vec::new();
        for steps in self.service(pods).endpoints.values() {
            walk("", steps, &mut |_, step| {
                if let schema::Step::Sleep(time) = step {
                    waits.extend(time.mean(recordings));
                }
            });
        }

        let mut settings = json!({ "action": "latency", "volumePath": VOLUME });
        let usual = if waits.is_empty() { FLUSH_SECONDS } else { waits.iter().sum::<f64>() / waits.len() as f64 };
        settings["delay"] = json!(duration(SimDuration::from_secs_f64((factor - 1.0) * usual)));

        self.assume(format!("The slow disk is mounted at {VOLUME}. Edit `volumePath` otherwise."));
        (factor > 1.0).then(|| self.in_container(Action::IoLatency, pods, settings))
    }

    fn errors(&mut self, pods: &Pods, share: f64) -> Option<Step> {
        let usual = self.service(pods).statuses.error;
        let settings = json!({ "target": "Response", "replace": { "code": self.fault.status.unwrap_or(usual) } });
        let settings = self.on_http(settings);
        self.for_share(Action::HttpStatus, pods, share, settings)
    }

    fn on_http(&mut self, settings: Value) -> Value {
        self.assume(format!("The pods serve HTTP without TLS on port {PORT}. Edit `port` otherwise."));
        merged(settings, json!({ "port": PORT, "path": "*" }))
    }

    /// Chaos Mesh fails all the requests of a pod or none. To fail 20% of the requests of 4 pods for 60 s, this fails all
    /// the requests of one pod for 48 s.
    fn for_share(&mut self, action: Action, pods: &Pods, share: f64, settings: Value) -> Option<Step> {
        // Allow for the rounding of a product such as 0.3 * 10.
        let exact = (share * pods.count as f64 * 1e9).round() / 1e9;
        if exact <= 0.0 {
            return None;
        }
        if share < 1.0 {
            self.differ(
                "Chaos Mesh fails all the requests of a pod or none. The file hits fewer pods or ends sooner, so that \
                 as many requests fail. Retries and readiness probes therefore have another effect.",
            );
        }
        let step = self.step(action, &pods.at_most(exact.ceil() as usize), settings);
        Some(Step { lasts: step.lasts.scale(exact / exact.ceil()), ..step })
    }

    fn refusal_steps(&mut self) -> Result<Vec<Step>, String> {
        if self.fault.from != Target::default() {
            return Err("Chaos Mesh cannot refuse the calls of only some clients".to_owned());
        }
        let settings = self.on_http(json!({ "target": "Request", "abort": true }));
        Ok(self.victims()?.iter().map(|pods| self.step(Action::HttpAbort, pods, settings.clone())).collect())
    }

    /// The name of a service fails to resolve in the pods that call it.
    fn dns_steps(&mut self) -> Result<Vec<Step>, String> {
        let (Disruption::DnsFailure(failure), Some(callee)) = (&self.fault.what, &self.fault.target.service) else {
            unreachable!("only a DNS failure has this action, and it names a service");
        };

        let mut calling = self.sides.sending_pods.clone();
        calling.retain(|(replica_set, _)| self.calls(self.service_of(*replica_set), callee));
        let callers = self.senders(&calling)?;
        if calling.is_empty() {
            return Err(format!("no pod calls {callee}, and its clients are outside the cluster"));
        }

        let host = service_name(self.layout.scenario, callee);
        let namespace = namespace_of(self.layout.scenario, callee)
            .ok_or_else(|| format!("without `metadata.namespace`, every name that starts with `{host}.` would fail"))?;
        let pattern = format!("{host}.{namespace}.svc.*");
        let share = self.strength.unwrap_or(failure.share.fraction());
        self.assume("The DNS server of Chaos Mesh is installed.");
        self.differ("Only pods fail to resolve the name. Clients outside the cluster do not.");

        let mut steps = Vec::new();
        for pods in &callers {
            steps.extend(self.for_share(
                Action::DnsError,
                pods,
                share,
                json!({ "action": "error", "patterns": [pattern] }),
            ));
        }
        Ok(steps)
    }
}

//! The changes that tests apply to a generated system. Each harmful change has an expected root cause location.
//! Harmless changes (decoys) are ones that the diagnosis must not blame.
//!
//! The size of a harmful change is derived from the system's load, capacity and timeouts, so it is harmful by
//! construction. No simulation is used to select or size it.

use sim_core::{Draw, Rng};

use super::healthy_system::{Link, Service, System, between, pick};

/// The names of the services, components or workloads that count as a correct location of the root cause.
type Places = Vec<String>;

/// A kind of harmful change.
pub(super) struct Change {
    pub(super) name: &'static str,
    /// Whether this change can be applied to the given service.
    pub(super) fits: fn(&System, &Service) -> bool,
    pub(super) apply: fn(&mut Edit<'_>) -> Places,
}

/// The context for applying a change: the system, the index of the service to change, and the time of the change.
pub(super) struct Edit<'a> {
    pub(super) system: &'a mut System,
    pub(super) rng: &'a mut Rng,
    pub(super) index: usize,
    pub(super) at_s: usize,
}

impl Edit<'_> {
    fn service(&mut self) -> &mut Service {
        &mut self.system.services[self.index]
    }

    fn caller(&self) -> &'static str {
        self.system.services[self.system.services[self.index].parent].name
    }

    fn here(&mut self) -> Places {
        vec![self.service().name.to_owned()]
    }

    /// Returns the names of this service and its caller. Either one counts as a correct location of the root cause.
    fn link(&mut self) -> Places {
        vec![self.service().name.to_owned(), self.caller().to_owned()]
    }

    fn component(&mut self) -> Places {
        vec![self.service().component()]
    }

    fn set(&mut self, field: &'static str, value: impl ToString) -> Places {
        self.service().fields.insert(field, value.to_string());
        self.here()
    }

    /// Adds the fault `what` on the service. `target` is extra RON text for the fault's target, and `rest` is RON text
    /// with further fields of the fault.
    fn inject(&mut self, what: &str, target: &str, rest: &str) -> Places {
        let name = self.service().name;
        let at = self.at_s;
        let fault = format!("(what: {what}, target: (service: \"{name}\"{target}), when: At(\"{at}s\"){rest})");
        self.system.faults.push(fault);
        self.here()
    }

    fn lasts(&mut self) -> String {
        format!(", lasts: \"{}s\"", 60 + self.rng.below(61))
    }

    fn fault(&mut self, what: &str) -> Places {
        let lasts = self.lasts();
        self.inject(what, "", &lasts)
    }

    fn release(&mut self, version: &str) -> Places {
        let name = self.service().name;
        let at = self.at_s;
        let release = format!("(service: \"{name}\", when: At(\"{at}s\"), version: (name: \"v2\", {version}))");
        self.system.releases.push(release);
        self.here()
    }

    /// Draws a multiplier for the service's CPU time that is large enough to saturate it or make its callers time out.
    fn slowdown(&mut self) -> f64 {
        let margin = between(self.rng, 1.3, 2.5);
        let service = self.service();
        let factor = match service.link {
            _ if service.is_cpu_bound => 3.5,
            Link::Queue | Link::Stream => {
                let workers: f64 = service.fields["workers"].parse().expect("a number");
                1.5e3 * workers * f64::from(service.replicas) / (service.rate * service.work_ms)
            }
            _ => service.timeout_ms() / service.work_ms,
        };
        (margin * factor).ceil()
    }

    fn percent(&mut self, low: f64, high: f64) -> String {
        format!("\"{:.0}%\"", between(self.rng, low, high))
    }

    /// Replaces the settings of the service's component.
    fn configure(&mut self, change: impl FnOnce(&str) -> String) -> Places {
        let name = self.service().component();
        let settings = change(&self.system.components[&name]);
        self.system.components.insert(name, settings);
        self.component()
    }
}

/// Whether the service gets traffic in the healthy system.
fn is_busy(_: &System, service: &Service) -> bool {
    service.link != Link::Cached
}

/// Whether the service gets its traffic through calls, which cross the network and pass through call policies.
fn is_called(system: &System, service: &Service) -> bool {
    is_busy(system, service) && !service.is_consumer()
}

fn is_stateless(_: &System, service: &Service) -> bool {
    matches!(service.link, Link::Direct | Link::Optional)
}

fn is_cpu_bound(_: &System, service: &Service) -> bool {
    service.is_cpu_bound
}

/// Whether all of the service's load comes from its parent, at the rate of one workload.
fn has_one_source(system: &System, service: &Service) -> bool {
    service.rate == system.workloads[service.entry].rate
}

/// Whether client requests wait for the service, with no queue or fallback to hide its latency.
fn is_awaited(system: &System, service: &Service) -> bool {
    let is_plain = |service: &Service| !service.is_consumer() && service.link != Link::Optional;
    is_plain(service) && system.path(service.parent).iter().all(|at| is_plain(&system.services[*at]))
}

pub(super) const FAULTS: &[Change] = &[
    Change {
        name: "slow service",
        fits: is_busy,
        apply: |edit| {
            let factor = edit.slowdown();
            edit.fault(&format!("Slow({factor:.1})"))
        },
    },
    Change {
        name: "one slow replica",
        fits: |system, service| service.link == Link::Direct && is_awaited(system, service),
        apply: |edit| {
            let within_ms = edit.system.workloads[edit.system.services[edit.index].entry].within_ms;
            let factor = edit.slowdown().max(2.0 * within_ms / edit.service().work_ms);
            let lasts = edit.lasts();
            edit.inject(&format!("Slow({factor:.1})"), ", count: 1", &lasts)
        },
    },
    Change {
        name: "errors",
        fits: is_busy,
        apply: |edit| {
            let share = edit.percent(60.0, 100.0);
            edit.fault(&format!("Errors({share})"))
        },
    },
    Change { name: "pause", fits: is_busy, apply: |edit| edit.fault("Pause") },
    Change { name: "crash", fits: is_called, apply: |edit| edit.inject("Crash", "", "") },
    Change { name: "CPU stress", fits: is_cpu_bound, apply: |edit| edit.fault("CpuStress(\"85%\")") },
    Change {
        name: "memory stress",
        fits: is_stateless,
        apply: |edit| {
            edit.set("memory", "(base: \"300MiB\", per_request: \"100kB\", limit: \"512MiB\")");
            edit.fault("MemoryStress(\"400MiB\")")
        },
    },
    Change {
        name: "slow disk",
        fits: |_, service| service.link == Link::Pooled,
        apply: |edit| edit.fault("DiskStress(30.0)"),
    },
    Change {
        name: "network latency",
        fits: is_called,
        apply: |edit| {
            let delay = (1.3 * edit.service().timeout_ms()).round();
            edit.fault(&format!("Latency(delay: \"{delay}ms\")"))
        },
    },
    Change { name: "packet loss", fits: is_called, apply: |edit| edit.fault("Loss(share: \"80%\")") },
    Change {
        name: "partition",
        fits: is_called,
        apply: |edit| {
            let rest = format!(", from: (service: \"{}\"){}", edit.caller(), edit.lasts());
            edit.inject("Partition", "", &rest);
            edit.link()
        },
    },
    Change { name: "DNS failure", fits: is_stateless, apply: |edit| edit.fault("DnsFailure") },
    Change { name: "expired certificate", fits: is_stateless, apply: |edit| edit.fault("ExpiredCertificate") },
    Change {
        name: "primary crash",
        fits: |_, service| service.link == Link::Pooled,
        apply: |edit| {
            let data = format!("{}-data", edit.service().name);
            [edit.inject("Crash", ", pod: 0", ""), vec![data]].concat()
        },
    },
    Change {
        name: "cache expiry",
        fits: |_, service| service.link == Link::Cached,
        apply: |edit| {
            // Set the TTL to the time of the change, so that all preloaded entries expire together then.
            let at = edit.at_s;
            edit.configure(|settings| settings.replace("shared", &format!("ttl: \"{at}s\", shared")))
        },
    },
    Change {
        name: "traffic surge",
        fits: |system, service| service.is_cpu_bound && has_one_source(system, service),
        apply: |edit| {
            let at = edit.at_s;
            let entry = edit.service().entry;
            let workload = &mut edit.system.workloads[entry];
            let base = workload.rate;
            let peak = 5.0 * workload.rate;
            workload.profile = format!("Spike(base: \"{base}/s\", peak: \"{peak}/s\", at: \"{at}s\", hold: \"90s\")");
            vec![workload.name.to_owned()]
        },
    },
];

pub(super) const RELEASES: &[Change] = &[
    Change {
        name: "failing release",
        fits: |system, service| is_stateless(system, service) || service.link == Link::Queue,
        apply: |edit| {
            let share = edit.percent(60.0, 90.0);
            edit.release(&format!("error_rate: {share}"))
        },
    },
    Change {
        name: "slow release",
        fits: |system, service| is_stateless(system, service) || service.is_consumer(),
        apply: |edit| {
            let factor = edit.slowdown();
            edit.release(&format!("latency: {factor:.1}"))
        },
    },
    Change { name: "crashing release", fits: is_stateless, apply: |edit| edit.release("crash_after: \"50s\"") },
    Change {
        name: "poison messages",
        fits: |_, service| service.is_consumer(),
        apply: |edit| edit.release("bad_keys: \"5%\""),
    },
    Change {
        name: "chatty release",
        fits: |system, service| {
            service.is_cpu_bound
                && service.parent != 0
                && has_one_source(system, service)
                && is_stateless(system, &system.services[service.parent])
        },
        apply: |edit| {
            let call = edit.system.step(edit.index);
            edit.index = edit.service().parent;
            let calls = [call.strip_prefix("Call").expect("a direct call"); 5].join(", ");
            let steps = [edit.system.steps(edit.index), vec![format!("All([{calls}])")]].concat().join(", ");
            edit.service().extra_endpoints.push(format!("\"handle-v2\": [{steps}]"));
            edit.release("endpoints: { \"handle\": \"handle-v2\" }")
        },
    },
];

pub(super) const MISCONFIGURATIONS: &[Change] = &[
    Change {
        name: "too few workers",
        fits: |_, service| service.link == Link::Direct && service.rate * service.latency_ms > 3_000.0,
        apply: |edit| {
            edit.service().replicas = 1;
            edit.set("workers", 1)
        },
    },
    Change {
        name: "CPU limit",
        fits: is_cpu_bound,
        apply: |edit| {
            edit.service().pod.extend([("cpu", "\"200m\"".to_owned()), ("cpu_limit", "\"200m\"".to_owned())]);
            edit.here()
        },
    },
    Change {
        name: "HPA maximum",
        fits: is_cpu_bound,
        apply: |edit| {
            edit.service().work_ms *= 1.8;
            edit.service().replicas = 1;
            edit.set("autoscaler", "Hpa(min: 1, max: 1, cpu: \"60%\")")
        },
    },
    Change {
        name: "connection limit",
        fits: |_, service| service.link == Link::Direct && service.rate * service.latency_ms > 1_500.0,
        apply: |edit| {
            edit.service().replicas = 1;
            edit.set("connections", 1)
        },
    },
    Change {
        name: "short timeout",
        fits: is_stateless,
        apply: |edit| {
            let timeout = (0.3 * edit.service().latency_ms).ceil();
            edit.service().policies = format!("Timeout(\"{timeout}ms\")");
            edit.link()
        },
    },
    Change {
        name: "small cache",
        fits: |_, service| service.link == Link::Cached,
        apply: |edit| edit.configure(|_| "Cache(entries: 100, shared: true)".to_owned()),
    },
    Change {
        name: "pool deadlock",
        fits: |_, service| service.link == Link::Pooled,
        apply: |edit| {
            edit.service().borrows_twice = true;
            let name = edit.service().name;
            edit.configure(|_| format!("Pool(to: \"{name}\", max: 2, shared: true, timeout: \"10s\")"))
        },
    },
    Change {
        name: "hedged payment",
        fits: |_, service| service.link == Link::Payment,
        apply: |edit| {
            edit.service().policies.insert_str(0, "Hedge(after: \"120ms\"), ");
            vec![edit.caller().to_owned()]
        },
    },
    Change {
        name: "short visibility timeout",
        fits: |_, service| service.link == Link::Queue,
        apply: |edit| {
            let timeout = format!("visibility_timeout: \"{}ms\", prefetch", (0.6 * edit.service().latency_ms).round());
            edit.configure(|settings| settings.replace("prefetch", &timeout))
        },
    },
    Change {
        name: "strict disruption budget",
        fits: is_stateless,
        apply: |edit| {
            let budget = format!("MinAvailable({})", edit.service().replicas);
            edit.set("budget", budget);
            // Pin the service to dedicated nodes. On a shared node, the drain would also evict other pods, which would
            // be a second harmful change.
            let pinned =
                [("nodes", r#"(selector: { "dedicated": "yes" })"#), ("tolerations", r#"[(key: "dedicated")]"#)];
            edit.service().pod.extend(pinned.map(|(field, value)| (field, value.to_owned())));
            edit.inject("Drain", ", count: 1", "")
        },
    },
];

/// Harmless changes to a stateless service, which the diagnosis must not blame.
pub(super) const DECOYS: &[fn(&mut Edit<'_>) -> Places] = &[
    |edit| edit.fault("Latency(delay: \"3ms\")"),
    |edit| edit.fault("Slow(1.1)"),
    |edit| edit.fault("CpuStress(\"10%\")"),
    |edit| edit.release(""),
    |edit| {
        let name = edit.service().name;
        let to = edit.service().replicas + 1;
        let at = edit.at_s;
        edit.system.actions.push(format!("(do: Scale(service: \"{name}\", to: {to}), when: At(\"{at}s\"))"));
        edit.here()
    },
];

/// Draws a change that fits the system, and the service to apply it to.
pub(super) fn draw(system: &System, rng: &mut Rng) -> (&'static Change, usize) {
    let family = pick(rng, &[FAULTS, FAULTS, RELEASES, MISCONFIGURATIONS, MISCONFIGURATIONS]);
    let targets = |change: &Change| -> Vec<usize> {
        (1..system.services.len()).filter(|at| (change.fits)(system, &system.services[*at])).collect()
    };
    let change = pick(rng, &family.iter().filter(|change| !targets(change).is_empty()).collect::<Vec<_>>());
    (change, pick(rng, &targets(change)))
}

//! Writes a scenario from a system description: a service for each workload, calls from the inferred call graph, and
//! traffic at each entry point.
//!
//! Configuration does not give service times, request rates or the calls that a request really makes. These are written
//! as placeholders marked `// guess`, with values low enough not to overload the system. Notes from the readers become
//! comments above the affected service.

mod balancing;
mod connections;
mod containers;
mod customers;
mod release;
mod scaling;
mod service;
mod stateful;
mod ways;

use std::collections::{BTreeMap, BTreeSet};

use sim_core::SimDuration;

use crate::ron::{self, Entry, Ron, element, entry, field, fields, list, map, plain, text};
use crate::system::{Note, Route, System};

/// How long a request keeps the processor busy, until somebody says so.
const WORK: &str = "2ms";

/// Who is called from where, as it is written down.
#[derive(Default)]
struct Graph {
    /// Who calls whom, so that no request goes round in circles.
    calls: BTreeMap<String, BTreeSet<String>>,
    /// Those to whom something leads, telemetry included.
    reached: BTreeSet<String>,
}

impl Graph {
    /// Adds a call, unless the one who is called calls back.
    fn add(&mut self, from: &str, to: &str) -> bool {
        let mut seen = BTreeSet::new();
        let mut open = vec![to];
        while let Some(name) = open.pop() {
            if name == from {
                return false;
            }
            if seen.insert(name) {
                open.extend(self.calls.get(name).into_iter().flatten().map(String::as_str));
            }
        }
        self.calls.entry(from.to_owned()).or_default().insert(to.to_owned());
        self.reached.insert(to.to_owned());
        true
    }
}

/// How soon customers want their answers, until somebody says so: with nothing to go by, no wait would be too long.
fn objective(crowd: &str) -> Entry {
    let of = [field("slo", text(crowd)), field("good", text("99%")), field("within", text("1s"))];
    element(fields("", of.to_vec())).guess(true)
}

impl System {
    /// Returns the text of a scenario called `name`. Its header comment lists `files` as the source.
    pub fn scenario(&self, name: &str, files: &[&str]) -> String {
        let mut graph = Graph::default();
        let mut services = Vec::new();
        let zonal = self.zonal();
        for workload in &self.workloads {
            services.push(self.service_entry(workload, zonal.contains(&workload.name), &mut graph));
        }
        if services.is_empty() {
            let steps = map(vec![entry("request", list(vec![work()]))]);
            let comment = "These files define no workloads. Add your services here.".to_owned();
            services.push(entry("app", fields("", vec![field("endpoints", steps)])).comments([comment]));
        }
        let (crowds, customers): (Vec<_>, Vec<_>) = self.customers(&graph).into_iter().unzip();
        let mut entries = vec![field("name", text(name)), field("duration", text("10min"))];
        entries.extend((!zonal.is_empty()).then(balancing::regions));
        entries.extend([field("services", map(services)), field("workloads", map(customers))]);
        let faults = self.faults();
        if !faults.is_empty() {
            entries.push(field("faults", list(faults)));
        }
        if !self.rule_files.is_empty() {
            let files = list(self.rule_files.iter().map(|file| element(text(file))).collect());
            entries.push(field("monitoring", fields("", vec![field("rules", files)])));
        }
        if !crowds.is_empty() {
            entries.push(field("expect", list(crowds.iter().map(|crowd| objective(crowd)).collect())));
        }
        ron::file(&self.header(files), fields("Scenario", entries))
    }

    fn header(&self, files: &[&str]) -> Vec<String> {
        let mut header = vec![
            format!("Imported from {}.", files.join(", ")),
            String::new(),
            "Lines marked `guess` are placeholders for values that the files do not provide: service times, \
             request rates, latency targets and calls between services. Replace them with measured values and \
             remove the marks. Each run reports how many remain."
                .to_owned(),
        ];
        let mut left_out: Vec<String> = self
            .notes
            .iter()
            .filter(|note| self.place(note).is_none())
            .map(|note| {
                let is_named = note.about.is_empty() || note.text.contains(&note.about);
                if is_named { note.text.clone() } else { format!("{}: {}", note.about, note.text) }
            })
            .collect();
        if !self.not_started.is_empty() {
            left_out.push(format!("services disabled by their Compose profiles: {}", self.not_started.join(", ")));
        }
        let unread = self.ignored_kinds.iter().filter(|(kind, _)| *kind != "StorageClass");
        let kinds: Vec<String> = unread.map(|(kind, count)| format!("{count} {kind}")).collect();
        if !kinds.is_empty() {
            left_out.push(format!("unsupported kinds, not imported: {}", kinds.join(", ")));
        }
        if !left_out.is_empty() {
            header.extend([String::new(), "Import notes:".to_owned()]);
            header.extend(left_out.into_iter().map(|text| format!("  - {text}")));
        }
        header
    }

    /// The workload at which a note is written: the one that it is about, or the first behind the service that it is
    /// about.
    fn place<'a>(&'a self, note: &'a Note) -> Option<&'a str> {
        if self.workload(&note.about).is_some() {
            return Some(&note.about);
        }
        self.service(&note.about)?.workloads.first().map(String::as_str)
    }

    /// What is to be said of a workload.
    fn comments(&self, name: &str) -> Vec<String> {
        let here = self.notes.iter().filter(|note| self.place(note) == Some(name));
        here.map(
            |note| if note.about == name { sentence(&note.text) } else { format!("{}: {}.", note.about, note.text) },
        )
        .collect()
    }

    /// What a mesh spoils on purpose.
    fn faults(&self) -> Vec<Entry> {
        let mut faults = Vec::new();
        for route in self.routes.iter().filter(|route| !route.matches) {
            let share = |percent: f64| text(format!("{percent}%"));
            let abort = route.abort.as_ref().map(|abort| fields("Errors", vec![element(share(abort.percent))]));
            let delay = route.delay.as_ref().map(|delay| {
                let by = field("delay", span(delay.fixed_delay_seconds));
                fields("Latency", vec![by, field("share", share(delay.percent))])
            });
            let status = route.abort.as_ref().map(|abort| abort.http_status);
            let status = status.filter(|status| matches!(status, 429 | 500..=599));
            for (what, status) in abort.map(|what| (what, status)).into_iter().chain(delay.map(|what| (what, None))) {
                for (_, name) in self.ways_of(route) {
                    let target = fields("", vec![field("service", text(&name))]);
                    let start = fields("At", vec![element(text("0s"))]);
                    let mut fault = vec![field("what", what.clone()), field("target", target), field("when", start)];
                    fault.extend(status.map(|status| field("status", plain(status))));
                    let fault = fields("", fault);
                    let hosts = route.hosts.join(", ");
                    faults.push(
                        element(fault)
                            .comments([format!("Fault injection configured in the {} for {hosts}.", route.by)]),
                    );
                }
            }
        }
        faults
    }

    /// The locations of nginx by the names of their endpoints, if `workload` runs it.
    fn locations(&self, workload: &str) -> Vec<(String, &Route)> {
        let mut named: Vec<(String, &Route)> = Vec::new();
        if self.proxy.as_deref() != Some(workload) {
            return named;
        }
        // Those with an at sign are for nginx itself.
        let is_open = |route: &&Route| {
            matches!(route.by, "nginx" | "stream") && !route.path.iter().any(|path| path.starts_with('@'))
        };
        for route in self.routes.iter().filter(is_open) {
            let path = route.path.as_deref().unwrap_or_default();
            let kept: String =
                path.chars().filter(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '/' | '.')).collect();
            let port = route.listen.filter(|_| route.by == "stream").map(|port| format!("port-{port}"));
            let name = match kept.trim_matches(['/', '.']) {
                "" => port.unwrap_or_else(|| "request".to_owned()),
                kept => kept.to_owned(),
            };
            let is_free = |name: &String| !named.iter().any(|(known, _)| known == name);
            let mut names = std::iter::once(name.clone()).chain((2..).map(|number| format!("{name}-{number}")));
            let name = names.find(is_free).expect("one of endlessly many names is free");
            named.push((name, route));
        }
        named
    }
}

/// Work of a length that nobody has given.
fn work() -> Entry {
    element(fields("Work", vec![element(text(WORK))])).guess(true)
}

fn span(seconds: f64) -> Ron {
    text(SimDuration::from_secs_f64(seconds).to_string())
}

/// A number of pods: 2, or "25%".
fn amount(amount: &str) -> Ron {
    if amount.ends_with('%') { text(amount) } else { plain(amount) }
}

/// With at most two digits behind the point.
fn number(value: f64) -> Ron {
    plain((value * 100.0).round() / 100.0)
}

fn sentence(note: &str) -> String {
    let mut first = note.chars();
    let start = first.next().map(|c| c.to_uppercase().to_string()).unwrap_or_default();
    format!("{start}{}.", first.as_str())
}

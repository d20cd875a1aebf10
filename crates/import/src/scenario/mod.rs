//! The scenario that a system makes: services for what runs, calls where addresses show them, customers where requests
//! come in.
//!
//! Three things no file tells: how long work takes, how much traffic comes, and which calls a request really makes.
//! They are placeholders, small enough that the scenario runs quietly until somebody puts in real ones, and marked as
//! guesses. What is said elsewhere has the notes of the readers above it.

mod customers;
mod release;
mod scaling;
mod service;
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
    /// The scenario file, called `name`; its comments name the `files` that it is from.
    pub fn scenario(&self, name: &str, files: &[&str]) -> String {
        let mut graph = Graph::default();
        let mut services = Vec::new();
        for workload in &self.workloads {
            services.push(self.service_entry(workload, &mut graph));
        }
        if services.is_empty() {
            let steps = map(vec![entry("request", list(vec![work()]))]);
            let comment = "These files describe nothing that runs: put your services here.".to_owned();
            services.push(entry("app", fields("", vec![field("endpoints", steps)])).comments([comment]));
        }
        let (crowds, customers): (Vec<_>, Vec<_>) = self.customers(&graph).into_iter().unzip();
        let mut entries = vec![
            field("name", text(name)),
            field("duration", text("10min")),
            field("services", map(services)),
            field("workloads", map(customers)),
        ];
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
            "Lines that end in `guess` hold what no file tells: how long work takes, how much traffic comes, \
             how soon it wants its answers, and who really calls whom. Put in your own figures and take the mark away; a run says how many are left."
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
            left_out.push(format!("kept off by their profiles: {}", self.not_started.join(", ")));
        }
        if !self.ignored_kinds.is_empty() {
            let kinds: Vec<String> = self.ignored_kinds.iter().map(|(kind, count)| format!("{count} {kind}")).collect();
            left_out.push(format!("without a counterpart here: {}", kinds.join(", ")));
        }
        if !left_out.is_empty() {
            header.extend([String::new(), "Of the files:".to_owned()]);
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
            for what in abort.into_iter().chain(delay) {
                for (_, name) in self.ways_of(route) {
                    let target = fields("", vec![field("service", text(&name))]);
                    let start = fields("At", vec![element(text("0s"))]);
                    let fault =
                        fields("", vec![field("what", what.clone()), field("target", target), field("when", start)]);
                    let hosts = route.hosts.join(", ");
                    faults
                        .push(element(fault).comments([format!("The {} of {hosts} does this on purpose.", route.by)]));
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

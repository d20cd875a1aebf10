//! Tests that the importer ignores no input field silently: each is modelled, known to be harmless, or reported as
//! omitted.
//!
//! The templates in `files/accounting/` mark each field that affects traffic as `<<one|other>>`. An empty alternative
//! removes the field.

use sim_core::{Draw, Seed};

use super::support::{Imported, import};

const TEMPLATES: [(&str, &str); 6] = [
    ("workloads.yaml", include_str!("files/accounting/workloads.yaml")),
    ("scalers.yaml", include_str!("files/accounting/scalers.yaml")),
    ("istio.yaml", include_str!("files/accounting/istio.yaml")),
    ("gateways.yaml", include_str!("files/accounting/gateways.yaml")),
    ("compose.yaml", include_str!("files/accounting/compose.yaml")),
    ("nginx.conf", include_str!("files/accounting/nginx.conf")),
];

/// An input file that contains `<<one|other>>` choices. `choices` pairs the text before each choice with its two
/// alternatives, and `end` is the text after the last choice.
struct Template {
    name: &'static str,
    choices: Vec<(&'static str, [&'static str; 2])>,
    end: &'static str,
}

impl Template {
    fn all() -> impl Iterator<Item = Template> {
        TEMPLATES.into_iter().map(|(name, mut end)| {
            let mut choices = Vec::new();
            while let Some((before, rest)) = end.split_once("<<") {
                let (choice, rest) = rest.split_once(">>").unwrap();
                choices.push((before, choice.split_once('|').unwrap().into()));
                end = rest;
            }
            Template { name, choices, end }
        })
    }

    fn text(&self, picks: &[bool]) -> String {
        let parts =
            self.choices.iter().zip(picks).flat_map(|((before, both), pick)| [*before, both[usize::from(*pick)]]);
        parts.chain([self.end]).collect()
    }

    fn import(&self, picks: &[bool]) -> Imported {
        import(&[(self.name, &self.text(picks))])
    }

    fn line_of(&self, choice: usize) -> usize {
        1 + self.choices[..=choice].iter().map(|(before, _)| before.matches('\n').count()).sum::<usize>()
    }
}

/// The scenario without its comments, and the omissions that affect traffic.
fn outcome(imported: &Imported) -> (Vec<String>, Vec<String>) {
    let code = imported.text.lines().filter(|line| !line.trim_start().starts_with("//")).map(str::to_owned);
    let omissions = imported.draft.omissions().iter().filter(|omission| omission.affects_traffic);
    (code.collect(), omissions.map(ToString::to_string).collect())
}

#[test]
fn every_field_change_alters_the_imported_scenario_or_the_list_of_unmodelled_settings() {
    let mut silent = Vec::new();
    for template in Template::all() {
        let mut rng = Seed::new(33).stream(template.name);
        for round in 0..4 {
            // Round 0 takes the first alternative of every choice. Later rounds choose at random.
            let mut picks: Vec<bool> = template.choices.iter().map(|_| round > 0 && rng.below(2) == 1).collect();
            let imported = template.import(&picks);
            imported.load(&[]);
            let before = outcome(&imported);
            for choice in 0..picks.len() {
                picks[choice] ^= true;
                if outcome(&template.import(&picks)) == before {
                    let line = template.line_of(choice);
                    let both = template.choices[choice].1;
                    silent.push(format!("{}:{line}: {both:?} in round {round}", template.name));
                }
                picks[choice] ^= true;
            }
        }
    }
    assert!(silent.is_empty(), "changes without a trace:\n{}", silent.join("\n"));
}

#[test]
fn an_unknown_field_is_reported_with_its_line_wherever_it_is() {
    // Skip these blocks. Their keys are user-defined, so an added key is not an unknown field.
    let free = [
        "labels:",
        "matchLabels:",
        "selector:",
        "annotations:",
        "metadata:",
        "environment:",
        "services:",
        "depends_on:",
    ];
    let mut silent = Vec::new();
    for template in Template::all().filter(|template| template.name.ends_with(".yaml")) {
        let text = template.text(&vec![false; template.choices.len()]);
        let lines: Vec<&str> = text.lines().collect();
        for (at, pair) in lines.windows(2).enumerate() {
            let indent = pair[1].len() - pair[1].trim_start().len();
            if !pair[0].ends_with(':')
                || free.contains(&pair[0].trim())
                || pair[1].trim().is_empty()
                || pair[1].trim_start().starts_with('-')
            {
                continue;
            }
            let added = format!("{}shedAbove: 17", " ".repeat(indent));
            let changed = [&lines[..=at], &[added.as_str()], &lines[at + 1..]].concat().join("\n");
            let imported = import(&[(template.name, &changed)]);
            let is_it = |omission: &import::Omission| {
                let is_exact = omission.location.line() as usize == at + 2 && omission.field.ends_with("shedAbove");
                let is_around = omission.value.as_ref().is_some_and(|value| value.contains("shedAbove: 17"));
                omission.affects_traffic && (is_exact || is_around)
            };
            if !imported.draft.omissions().iter().any(is_it) {
                silent.push(format!("{}:{}: below {}", template.name, at + 1, pair[0].trim()));
            }
        }
    }
    assert!(silent.is_empty(), "unknown fields that were not reported:\n{}", silent.join("\n"));
}

#[test]
fn every_value_has_an_origin_and_every_guess_is_marked() {
    for template in Template::all() {
        let imported = template.import(&vec![true; template.choices.len()]);
        let values = imported.draft.values();
        let unsourced = values.iter().filter(|value| value.origins.is_empty()).map(|value| value.path.as_str());
        assert_eq!(unsourced.collect::<Vec<_>>(), ["name", "duration"], "{}", template.name);
        assert!(values.iter().filter(|value| value.is_guess()).all(|value| value.is_written), "{}", template.name);
    }
}

#[test]
fn value_origin_is_a_source_line_a_product_default_or_a_guess() {
    let template = Template::all().next().unwrap();
    let values = template.import(&vec![false; template.choices.len()]).draft.values();
    let origin = |path: &str| {
        let value = values.iter().find(|value| value.path == path).unwrap_or_else(|| panic!("{path}: {values:#?}"));
        value.origins[0].to_string()
    };
    assert_eq!(origin("services.api.replicas"), "workloads.yaml:7");
    assert_eq!(origin("services.api.pod.termination.grace_period"), "default of Kubernetes");
    assert!(origin("services.api.pod.startup").starts_with("guess: "));
}

#[test]
fn secret_values_reach_no_output() {
    let manifests = "apiVersion: v1
kind: Secret
metadata: { name: keys }
stringData: { DATABASE_URL: 'postgres://me:hunterTwo@hunterTwo.example.com/db', WEB_CONCURRENCY: '4711' }
data: { TOKEN: aHVudGVyVHdv }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: api, annotations: { example.com/password: hunterTwo, example.com/hook: 'https://x/hunterTwo' } }
spec:
  template:
    spec:
      containers:
        - name: api
          args: [--timeout-token=hunterTwo, --password, hunterTwo, --max-pin, '4711']
          envFrom: [{ secretRef: { name: keys } }]
          env:
            - { name: RETRY_TOKEN, value: hunterTwo }
            - { name: POOL_PASSWORD, value: '4711' }
            - { name: CACHE_URL, value: 'redis://:hunterTwo@cache.example.com:6379?timeout=1' }
          readinessProbe: { httpGet: { path: '/?key=hunterTwo', port: 80, httpHeaders: [{ name: X-Key, value: hunterTwo }] } }
---
apiVersion: example.com/v1
kind: Database
metadata: { name: db }
spec: { adminPassword: hunterTwo, users: [{ name: app, pass: hunterTwo }], dsn: 'a:hunterTwo@db' }";
    let compose = "services: { web: { image: web, env_file: .env, cpuset: '${WORD}', command: 'run --pass ${WORD}' } }";
    let nginx = "server { location / { proxy_pass http://web; proxy_set_header X-Key hunterTwo; secure_link_secret hunterTwo; } }";
    let env = "WORD=hunterTwo\nTIMEOUT_SECRET=4711\nRETRIES=hunterTwo";
    let imported = import(&[("all.yaml", manifests), ("compose.yaml", compose), (".env", env), ("nginx.conf", nginx)]);
    let all = format!("{}{:?}{:?}", imported.text, imported.draft.omissions(), imported.draft.values()).to_lowercase();
    for secret in ["huntertwo", "4711", "ahvudgvyvhdv"] {
        let found = all.find(secret).map(|at| &all[at.saturating_sub(200)..at + secret.len()]);
        assert_eq!(found, None);
    }
}

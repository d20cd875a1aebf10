//! Looks up the name that was given to `gameday list`.

use serde_json::Value;

use super::definitions::{self, Definition, Description, Field};
use super::schema_reader::{Types, about, base_name};
use super::{Choice, OPERATOR_ACTION, Setting, all_types, choices};

/// Names that users know from other tools, with the types that correspond to them.
const ALIASES: &[(&[&str], &[&str])] = &[
    (&["pdb", "PodDisruptionBudget"], &["DisruptionBudget"]),
    (&["affinity"], &["NodeAffinity", "Neighbour"]),
    (&["nodeSelector"], &["NodeAffinity"]),
    (&["Deployment"], &["Service"]),
    (&["vus"], &["Users"]),
    (&["podAffinity", "podAntiAffinity", "antiAffinity"], &["Neighbour"]),
    (&["topologySpreadConstraints"], &["Spread"]),
    (&["probe", "livenessProbe", "readinessProbe", "startupProbe"], &["Probes", "ProbeSettings"]),
    (&["HorizontalPodAutoscaler"], &["Hpa"]),
    (&["KEDA"], &["QueueLength"]),
    (&["Knative"], &["Kpa"]),
    (&["trafficDistribution", "localityLbSetting"], &["Locality"]),
    (&["LoadBalancer"], &["Balancer"]),
    (&["OperatorAction"], &[OPERATOR_ACTION]),
];

/// Names that users know from other tools, with the variants that correspond to them.
const VARIANT_ALIASES: &[(&str, &str)] = &[("cordon", "Drain")];

/// The search results under one `gameday list` heading or type.
#[derive(Clone, Debug)]
pub struct Group {
    /// The name of the `gameday list` heading or type, with a qualifier if several types have that name.
    pub title: String,
    /// The description of the type, if it is an enum.
    pub about: String,
    /// The matching variants, or the struct.
    pub choices: Vec<Choice>,
}

/// Looks up `name` as [`super::find`] does, and groups the matches by the heading or type that they belong to.
///
/// # Errors
///
/// If nothing matches. The error lists all known names.
pub fn search(name: &str) -> Result<Vec<Group>, Vec<String>> {
    let variant = VARIANT_ALIASES.iter().find(|(alias, _)| alias.eq_ignore_ascii_case(name));
    let name = variant.map_or(name, |(_, variant)| *variant);
    let schema = all_types();
    let definitions = definitions::from_schema(&schema);
    let family = |all: &[Choice]| Group { title: all[0].family.clone(), about: String::new(), choices: all.to_vec() };
    let families: Vec<Group> =
        choices().chunk_by(|candidate, next| candidate.family == next.family).map(family).collect();
    let types = types(&schema, &definitions);

    let exact = by_name(&families, &types, &|candidate| candidate == name);
    if !exact.is_empty() {
        return Ok(exact);
    }
    let wanted = normalised(name);
    let is_match = |candidate: &str| !wanted.is_empty() && normalised(candidate) == wanted;
    let mut found = match ALIASES.iter().find(|(aliases, _)| aliases.iter().any(|alias| is_match(alias))) {
        Some((_, targets)) => select(&types, &|choice| targets.contains(&choice.family.as_str())),
        None => by_name(&families, &types, &is_match),
    };
    for group in by_member(&definitions, &is_match) {
        let is_listed =
            |choice: &Choice| found.iter().flat_map(|listed| &listed.choices).any(|listed| listed.name == choice.name);
        if !group.choices.iter().all(is_listed) {
            found.push(group);
        }
    }
    if !found.is_empty() {
        return Ok(found);
    }
    let all = || families.iter().chain(&types).flat_map(|group| &group.choices);
    let mut known: Vec<String> = all().flat_map(|choice| [choice.name.clone(), choice.family.clone()]).collect();
    known.extend(ALIASES.iter().flat_map(|(aliases, _)| *aliases).map(|alias| (*alias).to_owned()));
    let fields = types.iter().flat_map(|group| &group.choices).flat_map(|choice| &choice.settings);
    known.extend(fields.map(|field| field.name.clone()).filter(|name| !name.is_empty()));
    Err(known)
}

fn normalised(name: &str) -> String {
    name.replace(['_', '-', ' '], "").to_lowercase()
}

/// Builds one search result group for each struct and enum in the schema.
fn types(schema: &Value, definitions: &[Definition]) -> Vec<Group> {
    let reader = Types::new(schema);
    let mut groups = Vec::new();
    for (key, schema) in schema["$defs"].as_object().into_iter().flatten() {
        let name = base_name(key);
        let title = definitions
            .iter()
            .find(|definition| definition.key == *key)
            .map_or(name, |definition| &definition.title)
            .to_owned();
        groups.push(match reader.part(schema, name) {
            Some(part) => Group { title, about: String::new(), choices: vec![part] },
            None => Group { title, about: about(schema), choices: reader.choices(schema, name, "@") },
        });
    }
    groups
}

/// Filters each group's entries with `keep`, and drops the groups that become empty.
fn select(groups: &[Group], keep: &dyn Fn(&Choice) -> bool) -> Vec<Group> {
    let narrowed = |group: &Group| {
        let choices: Vec<Choice> = group.choices.iter().filter(|choice| keep(choice)).cloned().collect();
        (!choices.is_empty()).then(|| Group { title: group.title.clone(), about: group.about.clone(), choices })
    };
    groups.iter().filter_map(narrowed).collect()
}

/// Searches by name in four stages, and returns the matches of the first stage that has any. The stages match the name
/// against the entries under `gameday list` headings, then the headings, then the types, and then the types' variants.
fn by_name(families: &[Group], types: &[Group], is_match: &dyn Fn(&str) -> bool) -> Vec<Group> {
    let mut found = select(families, &|choice| is_match(&choice.name));
    if !found.is_empty() {
        // Also show unrelated structs of the same name. For example, `Release` is both an operator action and an entry
        // of `releases`.
        let names = |choice: &Choice| choice.settings.iter().map(|field| field.name.clone()).collect::<Vec<_>>();
        let listed: Vec<Vec<String>> = found.iter().flat_map(|group| &group.choices).map(names).collect();
        let is_other_struct = |candidate: &Choice| candidate.example.is_empty() && !listed.contains(&names(candidate));
        found.extend(select(types, &|choice| is_match(&choice.name) && is_other_struct(choice)));
        return found;
    }
    let others = [
        select(families, &|choice| is_match(&choice.family)),
        select(types, &|choice| is_match(&choice.family)),
        select(types, &|choice| is_match(&choice.name)),
    ];
    others.into_iter().find(|found| !found.is_empty()).unwrap_or_default()
}

/// Finds fields by name. Also finds fields, types and variants by the name of the equivalent setting in the real
/// product, such as `maxSkew` in Kubernetes. That name comes from the "Upstream:" sentence of their documentation.
fn by_member(definitions: &[Definition], is_match: &dyn Fn(&str) -> bool) -> Vec<Group> {
    let mut groups = Vec::new();
    for definition in definitions {
        let mut choices = Vec::new();
        let mut add = |name: &str, description: &Description, is_whole: bool, fields: &[Field]| {
            let matches = |field: &&Field| is_match(&field.name) || has_upstream_name(&field.description, is_match);
            let settings: Vec<Setting> =
                fields.iter().filter(|field| is_whole || matches(field)).map(setting).collect();
            if is_whole || !settings.is_empty() {
                let family = base_name(&definition.key).to_owned();
                let name = name.to_owned();
                choices.push(Choice { family, name, about: sentence(description), settings, example: String::new() });
            }
        };
        let is_whole = has_upstream_name(&definition.description, is_match);
        if definition.variants.is_empty() {
            add(&definition.name, &definition.description, is_whole, &definition.fields);
        }
        for variant in &definition.variants {
            let is_named = [&variant.description, &variant.details]
                .iter()
                .any(|description| has_upstream_name(description, is_match));
            add(&variant.name, &variant.description, is_whole || is_named, &variant.fields);
        }
        if !choices.is_empty() {
            groups.push(Group { title: definition.title.clone(), about: String::new(), choices });
        }
    }
    groups
}

/// Whether `is_match` accepts any of the backticked setting names in the "Upstream:" sentence of `description`. It may
/// match a whole name or a dotted suffix, such as `replicas` in `spec.replicas`.
fn has_upstream_name(description: &Description, is_match: &dyn Fn(&str) -> bool) -> bool {
    let mut names = description.upstream.split('`').skip(1).step_by(2);
    names.any(|name| is_match(name) || name.match_indices('.').any(|(at, _)| is_match(&name[at + 1..])))
}

fn sentence(Description { text, upstream }: &Description) -> String {
    if upstream.is_empty() { text.clone() } else { format!("{text} Upstream: {upstream}.") }
}

fn setting(field: &Field) -> Setting {
    let value: String = field.value.iter().map(|part| part.text.as_str()).collect();
    let about = format!("{} Type: {value}.", sentence(&field.description));
    Setting { name: field.name.clone(), default: field.default.clone(), about }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn has(name: &str, choice: &str) -> bool {
        super::super::find(name).is_ok_and(|found| found.iter().any(|candidate| candidate.name == choice))
    }

    #[test]
    fn search_finds_names_from_other_tools_ignoring_case() {
        for (name, choice) in [
            ("pdb", "MaxUnavailable"),
            ("PodDisruptionBudget", "MinAvailable"),
            ("affinity", "NodeAffinity"),
            ("affinity", "Neighbour"),
            ("nodeSelector", "NodeAffinity"),
            ("deployment", "Service"),
            ("vus", "Users"),
            ("cordon", "Drain"),
            ("hpa", "Hpa"),
            ("circuit-breaker", "CircuitBreaker"),
            ("Study", "Study"),
            ("study", "Study"),
            ("OperatorAction", "Reshard"),
            ("Deed", "Reshard"),
            ("pre_stop", "Termination"),
            ("rule_files", "Monitoring"),
        ] {
            assert!(has(name, choice), "{name} does not find {choice}");
        }
    }

    #[test]
    fn every_search_alias_points_to_an_existing_type() {
        let schema = all_types();
        for target in ALIASES.iter().flat_map(|(_, targets)| *targets) {
            assert!(schema["$defs"].get(*target).is_some(), "{target}");
        }
    }

    #[test]
    fn types_of_the_same_name_have_different_titles() {
        let titles: Vec<String> = search("Step").unwrap().into_iter().map(|group| group.title).collect();
        assert_eq!(titles, ["Step (Threshold.step)", "Step (Canary.steps)", "Step (Service.endpoints)"]);
    }

    #[test]
    fn search_returns_both_a_variant_and_an_unrelated_struct_of_the_same_name() {
        let titles = |name: &str| search(name).unwrap().into_iter().map(|group| group.title).collect::<Vec<_>>();
        assert_eq!(titles("Release"), ["actions", "Release"]);
        assert_eq!(titles("Hpa"), ["autoscaler"]);
    }
}

//! Tells the settings that bear on resilience, such as `DB_POOL_SIZE`, from application settings, such as `BANNER_TEXT`.
//!
//! This matters only for a change that the simulation does not show. The words in its name decide.

use std::collections::BTreeSet;

use super::yaml_field_diff::{Difference, Step};
use crate::setting_names::{SETTINGS, mentions, names_setting};
use crate::yaml::{Node, Value, write};
use crate::{Omission, System};

/// The words that name a resilience setting in the fields of an object, outside its application settings.
const FIELDS: &str = "lifecycle strategy toleration topology priority resources selector port restart persistentvolumeclaim \
    sizelimit minready scale backend namespace updatepolicy hostnetwork nodename paused suspend failurepolicy";
/// The fields that hold application settings.
const APPLICATION: [&str; 9] =
    ["env", "envFrom", "environment", "args", "command", "entrypoint", "data", "stringData", "annotations"];
/// The options that limit the heap of Java or Node.js.
const HEAP_OPTIONS: [&str; 3] = ["-Xmx", "-XX:MaxRAM", "--max-old-space-size"];
/// The kinds that serve no request and route none.
const ASIDE: &str = "Job CronJob Role RoleBinding ClusterRole ClusterRoleBinding ServiceAccount CustomResourceDefinition \
    PrometheusRule Certificate AppProject";
/// The words in the names of further such kinds, as in `PodMonitoring` and `SealedSecret`.
const ASIDE_WORDS: &str = "secret monitor scrape alert dashboard issuer";

fn is_aside(kind: &str) -> bool {
    ASIDE.split_whitespace().any(|own| own == kind) || kind != "Secret" && mentions(kind, ASIDE_WORDS)
}

/// Whether `difference`, in an object of this `kind`, may bear on resilience.
pub(super) fn bears_on_resilience(kind: &str, difference: &Difference<'_>) -> bool {
    if is_aside(kind) {
        return false;
    }
    let key = |step: &Step| if let Step::Key(key) = step { Some(key.clone()) } else { None };
    let start =
        difference.path.iter().position(|step| key(step).is_some_and(|key| APPLICATION.contains(&key.as_str())));
    let [old, new] = [difference.old, difference.new].map(|node| {
        let mut found = BTreeSet::new();
        node.into_iter().for_each(|node| names(node, start.is_some() && kind != "Secret", &mut found));
        found
    });
    let mut differing = old.symmetric_difference(&new);
    let Some(start) = start else {
        // A Compose service's name is a key too.
        let keys = difference.path.iter().skip(if kind.is_empty() { 2 } else { 0 }).filter_map(key);
        let path = Vec::from_iter(keys).join(" ");
        let is_needed = path.is_empty() && difference.new.is_none() || path == "metadata name";
        let is_field = |text: &str| text != "namespace" && (mentions(text, SETTINGS) || mentions(text, FIELDS));
        let gets_name = path.ends_with("ports name") && difference.old.is_none();
        return is_needed
            || is_field(&path) && !gets_name
            || differing.any(|text| is_field(text))
            || path.is_empty() && is_field(kind);
    };
    let name = |step: &Step| match step {
        Step::Key(name) | Step::Named(name, _) => names_setting(name),
        // The value of an option follows its name, which is not known here.
        Step::Index(_) => {
            [difference.old, difference.new].iter().flatten().any(|own| own.peek().is_some_and(is_amount))
        }
        Step::Renamed(..) => false,
    };
    difference.path[start..].iter().any(name) || differing.any(|text| names_setting(text))
}

/// Whether `difference` changes the limit of a heap within an object. Such an option can also reveal the runtime, so
/// the scenario changes although it has no heap.
pub(super) fn resizes_heap(kind: &str, difference: &Difference<'_>) -> bool {
    let [old, new] = [difference.old, difference.new].map(|node| {
        let text = node.map(write::flow).unwrap_or_default();
        let words = text.split([' ', '"', '\'', ',', '[', ']', '{', '}']);
        Vec::from_iter(words.filter(|word| HEAP_OPTIONS.iter().any(|own| word.contains(own))).map(str::to_owned))
    });
    old != new && !difference.path.is_empty() && !is_aside(kind)
}

/// Each line of `text` that is not a comment, after the lines that it is indented below.
fn with_sections(text: &str) -> Vec<String> {
    let mut open = Vec::<&str>::new();
    let indent = |line: &str| line.len() - line.trim_start().len();
    let whole = |line| {
        open.retain(|outer| indent(outer) < indent(line));
        open.push(line);
        open.join(" ") + " "
    };
    text.lines().filter(|line| !line.trim().is_empty() && !line.trim_start().starts_with('#')).map(whole).collect()
}

/// Whether `text` is a web page, a file of alerting rules or a Grafana dashboard. These mention settings, but have none.
fn has_no_settings(text: &str) -> bool {
    let mut top = text.lines().filter(|line| line.starts_with(char::is_alphabetic));
    let is_rules = text.contains("- alert:") && top.all(|line| line.trim_end() == "groups:");
    let is_page = ["<!doctype html", "<html"].iter().any(|start| text.trim_start().to_lowercase().starts_with(start));
    is_rules || is_page || text.starts_with('{') && text.contains("\"panels\"")
}

fn is_amount(text: &str) -> bool {
    text.starts_with(|letter: char| letter.is_ascii_digit()) && text.len() < 8
}

/// Collects the keys of `node`. With `has_text`, also the names of its elements, and its lines and options.
fn names(node: &Node, has_text: bool, found: &mut BTreeSet<String>) {
    match &node.value {
        Value::Plain(text) if has_no_settings(text) => {}
        Value::Plain(text) if has_text && text.contains('\n') => found.extend(with_sections(text)),
        Value::Plain(text) if has_text && (text.contains(['=', ' ']) || text.starts_with('-')) => {
            let text = text.split_once('?').map_or(text.as_str(), |(_, query)| query);
            found.extend(text.replace(" -", "&-").split('&').map(|option| format!("{option} ")));
        }
        Value::List(items) => {
            // An option and its value can be two elements.
            let texts = Vec::from_iter(items.iter().filter_map(Node::peek));
            names(&Node::string(&texts.join(" ")), has_text, found);
            for item in items.iter().filter(|item| item.peek().is_none()) {
                found.extend(item.word("name").filter(|_| has_text).map(str::to_owned));
                names(item, has_text, found);
            }
        }
        Value::Map(entries) => {
            for (key, inner) in entries {
                found.insert(key.clone());
                names(inner, has_text, found);
            }
        }
        _ => {}
    }
}

impl System {
    /// Whether `omission` may bear on resilience. An annotation or a kind that the import does not know may not, unless its
    /// name suggests that.
    #[doc(hidden)]
    pub fn bears_on_resilience(&self, omission: &Omission) -> bool {
        let is_foreign =
            omission.field.contains("metadata.annotations") || self.ignored_kinds.contains_key(&omission.kind);
        let is_named = mentions(&format!("{} {}", omission.kind, omission.field), SETTINGS);
        omission.affects_traffic && (omission.reason.is_some() || !is_foreign || is_named && !is_aside(&omission.kind))
    }
}

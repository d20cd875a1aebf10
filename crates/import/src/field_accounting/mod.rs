//! Accounts for every field of the input: it is modelled, harmless, or reported with file and line.
//!
//! A setting counts as modelled only when a value in the generated scenario cites it as its source. A setting that is
//! parsed but never reaches the scenario is therefore reported too.

pub(crate) mod exposure;
mod field_severity;
mod reason;
mod redaction;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::Serialize;

use self::exposure::Exposure;
use self::field_severity::{Class, Classes};
pub(crate) use self::reason::{Missing, Reason};
pub(crate) use self::redaction::{HIDDEN, is_amount_or_keyword, node as shown_value};
use crate::value_origin::{Location, Origin};
use crate::yaml::{Node, Use, Value, shown_key};

/// What the reason of an omission says after the name of an object that may be managed elsewhere.
pub(crate) const MAY_EXIST: &str = "is not in the files; import it if it exists";

/// A field of the input that the scenario does not model.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Omission {
    /// Where the field is.
    #[serde(flatten)]
    pub location: Location,
    /// The kind of the object that contains the field, such as `Deployment`, `compose` or `nginx`.
    pub kind: String,
    /// The name of the object that contains the field.
    pub name: String,
    /// The field's path in the object. Empty for the whole object.
    pub field: String,
    /// The field's value, without anything that could be a secret.
    pub value: Option<String>,
    /// Why the field is not modelled, if the importer recognises the field.
    pub reason: Option<String>,
    /// Whether the field can affect traffic, scaling or shutdown. True for unknown fields.
    pub affects_traffic: bool,
    /// Whether this is a misconfiguration that is likely to cause an outage, rather than just an unmodelled field.
    #[serde(skip)]
    pub(crate) is_mistake: bool,
    /// The events that expose the omission, if its reader knows them.
    #[serde(skip)]
    pub(crate) exposure: Option<Exposure>,
    /// What the field refers to, if the files lack it.
    #[serde(skip)]
    pub(crate) missing: Option<Missing>,
}

impl Omission {
    /// Creates an omission for `field` of the object with this `kind` and `name`.
    pub(crate) fn new(location: Location, kind: &str, name: &str, field: &str) -> Omission {
        let kind = kind.to_owned();
        let name = name.to_owned();
        let field = field.to_owned();
        Omission {
            location,
            kind,
            name,
            field,
            value: None,
            reason: None,
            affects_traffic: true,
            is_mistake: false,
            exposure: None,
            missing: None,
        }
    }

    /// Whether this is a misconfiguration that is likely to cause an outage, rather than just an unmodelled field.
    pub fn is_mistake(&self) -> bool {
        self.is_mistake
    }

    /// Whether this is a reference to an object that the files lack, but that the cluster may have.
    pub fn may_exist_elsewhere(&self) -> bool {
        matches!(self.missing, Some(Missing::Object | Missing::Host | Missing::Pods))
    }

    /// Whether the field has an address in the cluster that matches no Service in the files.
    pub fn names_unknown_host(&self) -> bool {
        self.missing == Some(Missing::Host)
    }

    /// Attaches the field's value from a non-YAML file, redacting any word that could be a secret.
    pub(crate) fn value(self, text: &str) -> Omission {
        let words: Vec<&str> = text.split_whitespace().map(|word| redaction::word(word, &self.field)).collect();
        Omission { value: words.iter().any(|word| *word != redaction::HIDDEN).then(|| words.join(" ")), ..self }
    }

    pub(crate) fn exposed(self, exposure: Exposure) -> Omission {
        Omission { exposure: Some(exposure), ..self }
    }

    pub(crate) fn reason(self, reason: impl Into<Reason>) -> Omission {
        let Reason { text, missing } = reason.into();
        Omission { reason: Some(text), missing, ..self }
    }
}

impl Omission {
    /// The object, field, value and reason, without the location.
    pub fn message(&self) -> String {
        let mut message = [self.kind.as_str(), &self.name].join(" ").trim().to_owned();
        for (before, part, after) in
            [(": ", Some(&self.field), ""), (" = ", self.value.as_ref(), ""), (" (", self.reason.as_ref(), ")")]
        {
            if let Some(part) = part.filter(|part| !part.is_empty()) {
                message.extend([before, part, after]);
            }
        }
        message
    }
}

impl fmt::Display for Omission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.location, self.message())
    }
}

/// The settings that the scenario writer has modelled or omitted.
#[derive(Debug, Default)]
pub(crate) struct Citations<'a> {
    pub(crate) modelled: BTreeSet<&'a Location>,
    /// The omitted settings, each with the reason. A setting that is both here and in `modelled` is reported as
    /// omitted.
    pub(crate) omitted: BTreeMap<&'a Location, &'a str>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Ledger {
    /// Settings that were read, and that will be reported as omitted unless a scenario value is derived from them.
    open: Vec<Omission>,
    omissions: Vec<Omission>,
    /// The settings that were explicitly accepted (`None`) or omitted (with the reason) after they were read.
    decided: BTreeMap<Location, Option<String>>,
    /// The settings among `decided` that are mistakes.
    rejected: std::collections::BTreeSet<Location>,
    classes: Classes,
}

/// A summary of a YAML subtree: whether any of its fields was read, and whether any is listed in the classification
/// tables in `fields/`.
#[derive(Clone, Copy, Default)]
struct Found {
    is_touched: bool,
    is_classified: bool,
}

impl Ledger {
    /// Records whether each field of an object was used, and reports the unread ones. Call it once, after all readers
    /// have finished with the object.
    pub(crate) fn audit(&mut self, kind: &str, name: &str, node: &Node) {
        self.visit((kind, name), &mut String::new(), node);
    }

    /// Records a setting from a non-YAML file, and returns its origin. The setting is reported as omitted unless a
    /// value in the scenario cites that origin.
    pub(crate) fn open(&mut self, setting: Omission) -> Origin {
        let origin = Origin::File(setting.location.clone());
        self.open.push(setting);
        origin
    }

    /// Reports a field as not modelled. Skips a field that is known to be harmless, unless the omission gives an
    /// explicit reason.
    pub(crate) fn report(&mut self, omission: Omission) {
        self.omissions.extend(self.classes.apply(omission));
    }

    /// Reports a misconfiguration, keeping the caller's `affects_traffic` instead of looking it up in the field tables.
    pub(crate) fn report_as_is(&mut self, omission: Omission) {
        self.omissions.push(Omission { is_mistake: omission.affects_traffic, ..omission });
    }

    /// Marks a setting as handled so that it is not reported. Use it for a setting that has no effect, or that only
    /// served to infer calls or roles.
    pub(crate) fn accept(&mut self, origin: &Origin) {
        if let Some(location) = origin.location() {
            self.decided.entry(location.clone()).or_default();
        }
    }

    /// Reports a setting that was read, but cannot be modelled.
    pub(crate) fn omit(&mut self, origin: &Origin, reason: impl Into<String>) {
        if let Some(location) = origin.location() {
            self.decided.insert(location.clone(), Some(reason.into()));
        }
    }

    /// Omits a setting as [`Ledger::omit`] does, because it is a mistake.
    pub(crate) fn reject(&mut self, origin: &Origin, reason: &str) {
        self.omit(origin, reason);
        self.rejected.extend(origin.location().cloned());
    }

    /// Returns the final list of omissions: misconfigurations first and then the rest, each sorted by file and line.
    pub(crate) fn close(&self, citations: &Citations<'_>) -> Vec<Omission> {
        let mut classes = self.classes.clone();
        let mut all = self.omissions.clone();
        for setting in &self.open {
            let decided = self.decided.get(&setting.location);
            let reason = citations.omitted.get(&setting.location).copied().or(decided.and_then(Option::as_deref));
            match reason {
                Some(reason) => {
                    let is_mistake = self.rejected.contains(&setting.location);
                    all.extend(classes.apply(Omission { is_mistake, ..setting.clone().reason(reason) }));
                }
                None if decided.is_some() || citations.modelled.contains(&setting.location) => {}
                None => all.extend(classes.apply(setting.clone())),
            }
        }
        all.sort_by(|left, right| {
            (!left.is_mistake, &left.location, &left.name).cmp(&(!right.is_mistake, &right.location, &right.name))
        });
        all.dedup();
        all
    }

    fn visit(&mut self, object: (&str, &str), path: &mut String, node: &Node) -> Found {
        let used = node.used();
        let first = self.omissions.len();
        let touched = Found { is_touched: true, is_classified: false };
        match used {
            Use::Accepted => return touched,
            Use::Omitted => {
                self.report(describe(object, path, node));
                return touched;
            }
            Use::Setting => self.open.push(describe(object, path, node)),
            Use::Unread | Use::Read => {}
        }
        let mut found = Found { is_touched: used != Use::Unread, is_classified: false };
        let dot = if path.is_empty() { "" } else { "." };
        let mut child = |ledger: &mut Ledger, step: [&str; 3], inner: &Node| {
            let length = path.len();
            step.iter().for_each(|part| path.push_str(part));
            let below = ledger.visit(object, path, inner);
            path.truncate(length);
            found.is_touched |= below.is_touched;
            found.is_classified |= below.is_classified;
        };
        match &node.value {
            Value::Null => {}
            Value::Plain(_) if used != Use::Unread => {}
            Value::Plain(_) => {
                let class = self.classes.classify(object.0, path);
                found.is_classified = class.is_some();
                if class != Some(Class::Harmless) {
                    self.report(describe(object, path, node));
                }
            }
            Value::List(items) => {
                for (index, item) in items.iter().enumerate() {
                    let name = item.key("name").peek().filter(|_| !item.key("name").is_interpolated).map(shown_key);
                    child(self, ["[", &name.map_or_else(|| index.to_string(), str::to_owned), "]"], item);
                }
            }
            Value::Map(entries) => {
                entries.iter().for_each(|(key, inner)| child(self, [dot, shown_key(key), ""], inner));
            }
        }
        // If none of a block's fields was read, report the block once instead of listing each field.
        let below = &self.omissions[first..];
        let is_uniform = || below.iter().all(|omission| omission.affects_traffic == below[0].affects_traffic);
        if !found.is_touched && below.len() > 1 && is_uniform() {
            let affects_traffic = below[0].affects_traffic;
            if !found.is_classified || self.classes.classify(object.0, path).is_some() {
                self.omissions.truncate(first);
                self.omissions.push(Omission { affects_traffic, ..describe(object, path, node) });
            }
        }
        found
    }
}

fn describe((kind, name): (&str, &str), path: &str, node: &Node) -> Omission {
    Omission {
        value: redaction::node(node, path).filter(|_| kind != "Secret"),
        reason: node.reason().map(str::to_owned),
        ..Omission::new(node.location.clone(), kind, name, path)
    }
}

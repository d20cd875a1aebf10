//! Splits an internal scenario into its released form and extensions, and joins them again.
//!
//! The extensions are found by comparing the text of the scenario with that of its released form. A new setting
//! therefore needs no entry here.

use std::ops::Range;

use gameday_algorithms::released::{NewVariant, Released};
use gameday_spec::schema as internal;
use gameday_syntax::outline::{Body, Kind, Node};
use gameday_syntax::path::{Path, Segment};

use super::{Extensions, Place, Value};
use crate::schema::{Pod, Scenario};
use crate::text::{self, Outline, Source};

/// The settings that only affect the verdict or an import.
const OPTIONAL: [&str; 4] = ["allow", "unknowns", "not_modelled", "role"];
/// The field of a version that holds its pod template.
const VERSION_POD: &str = "pod";

impl Extensions {
    /// Returns the released form of `whole`, and the values that it lacks.
    pub(crate) fn split(whole: &internal::Scenario) -> Result<(Scenario, Extensions), NewVariant> {
        let scenario = Scenario::from_internal(whole)?;
        let bare = scenario.to_internal();
        let mut extensions = Extensions::default();

        if bare != *whole {
            extensions.add_differences(Path::default(), &[whole.written(), bare.written()]);
        }

        // The pod template of a version is a value that can have newer settings of its own.
        for (index, release) in whole.releases.iter().enumerate() {
            let Some(pod) = &release.version.pod else { continue };
            let bare_pod = text::write("", &Pod::from_internal(pod)?.to_internal());
            let place = Place { owner: format!("releases[{index}].version"), field: VERSION_POD.to_owned() };

            let path = Path::parse(&place.path()).expect("the path is well formed");
            extensions.add_differences(path, &[text::write("", pod), bare_pod.clone()]);
            extensions.values.entry(place).and_modify(|value| value.text = bare_pod);
        }
        Ok((scenario, extensions))
    }

    /// Adds the fields in which two `texts` of the struct at `path` differ. The second is that of its released form.
    fn add_differences(&mut self, path: Path, texts: &[String; 2]) {
        let [whole, bare] = texts.each_ref().map(|text| Outline::parse(text).expect("what is written can be read"));
        Comparison { texts, path, found: self }.collect(&whole.root, &bare.root);
    }

    /// The path of the first value that changes the simulation.
    pub(crate) fn first_required(&self) -> Option<String> {
        self.values.keys().find(|place| !OPTIONAL.contains(&place.field.as_str())).map(Place::path)
    }

    /// Gives these values to `bare`, which was converted from a released scenario.
    pub(crate) fn apply_to(&self, bare: internal::Scenario) -> internal::Scenario {
        if self.values.is_empty() {
            return bare;
        }
        let source = Source::new("", self.insert_into(&bare.written()));
        let mut whole = internal::Scenario::from_source(&source).expect("each value was written for such an owner");
        gameday_spec::inputs::share_scripts(&bare, &whole);

        // A program may have edited the texts of `not_modelled` since their details were read.
        let details = std::mem::replace(&mut whole.not_modelled, bare.not_modelled);
        for (entry, detailed) in whole.not_modelled.iter_mut().zip(details) {
            if entry.0.what == detailed.0.what {
                *entry = detailed;
            }
        }
        whole
    }

    /// Writes each value into its owner in the scenario `text`, if that has such an owner.
    pub(super) fn insert_into(&self, text: &str) -> String {
        // A pod template must be in place before the values that it owns.
        let (pods, others): (Vec<_>, Vec<_>) = self.values.iter().partition(|(place, _)| place.field == VERSION_POD);
        with_values(&with_values(text, &pods), &others)
    }
}

fn with_values(text: &str, values: &[(&Place, &Value)]) -> String {
    let outline = Outline::parse(text).expect("the text is that of a scenario");
    let mut edits = Vec::from_iter(values.iter().filter_map(|(place, value)| edit(&outline, place, value)));
    edits.sort_by_key(|(range, _)| range.start);

    let mut edited = String::new();
    let mut done = 0;
    for (range, replacement) in edits {
        edited.extend([&text[done..range.start], &replacement]);
        done = range.end;
    }
    edited + &text[done..]
}

/// The bytes to replace, and their replacement, that put `value` at `place`.
fn edit(outline: &Outline<'_>, place: &Place, value: &Value) -> Option<(Range<usize>, String)> {
    let path = if place.owner.is_empty() { Path::default() } else { Path::parse(&place.owner).ok()? };
    let (owner, []) = outline.follow(&path.0) else { return None };
    let Kind::Group(group) = &owner.node.kind else { return None };
    let Body::Struct(fields) = &group.body else { return None };
    if outline.text[group.name.clone()] != value.owner_name {
        return None;
    }

    Some(match fields.iter().find(|field| field.name == place.field) {
        Some(field) => (field.value.span.clone(), value.text.clone()),
        None => (group.open + 1..group.open + 1, format!("{}: {},", place.field, value.text)),
    })
}

/// The state of a comparison of the whole scenario's text with that of its released form.
struct Comparison<'a> {
    texts: &'a [String; 2],
    /// The path of the values that are being compared.
    path: Path,
    found: &'a mut Extensions,
}

impl Comparison<'_> {
    /// Collects the struct fields in and below `whole` that differ from those of `bare`. Returns false if the values
    /// differ in another way, so that the field that holds them must be collected as a whole.
    fn collect(&mut self, whole: &Node, bare: &Node) -> bool {
        let [whole_text, bare_text] = self.texts;
        if whole_text[whole.span.clone()] == bare_text[bare.span.clone()] {
            return true;
        }
        let (Kind::Group(group), Kind::Group(bare_group)) = (&whole.kind, &bare.kind) else { return false };

        match (&group.body, &bare_group.body) {
            (Body::Struct(fields), Body::Struct(bare_fields)) => {
                for field in fields {
                    let bare = bare_fields.iter().find(|bare| bare.name == field.name);
                    let step = Segment::Key(field.name.clone());
                    if !bare.is_some_and(|bare| self.collect_below(step, &field.value, &bare.value)) {
                        let place = Place { owner: self.path.to_string(), field: field.name.clone() };
                        let text = whole_text[field.value.span.clone()].to_owned();
                        let owner_name = whole_text[group.name.clone()].to_owned();
                        self.found.values.insert(place, Value { text, owner_name, typed: Default::default() });
                    }
                }
                true
            }
            (Body::Map(entries), Body::Map(bare)) if entries.len() == bare.len() => {
                let mut pairs = entries.iter().zip(bare);
                pairs.all(|(entry, bare)| {
                    self.collect_below(Segment::Key(entry.name.clone()), &entry.value, &bare.value)
                })
            }
            // A path leaves out a wrapper with one value, such as the variant in `All([…])`.
            (Body::Tuple(items), Body::Tuple(bare)) if items.len() == 1 && bare.len() == 1 => {
                self.collect(&items[0], &bare[0])
            }
            (Body::List(items), Body::List(bare)) if items.len() == bare.len() => {
                let mut pairs = items.iter().zip(bare).enumerate();
                pairs.all(|(index, (item, bare))| self.collect_below(Segment::Index(index), item, bare))
            }
            _ => false,
        }
    }

    fn collect_below(&mut self, step: Segment, whole: &Node, bare: &Node) -> bool {
        self.path.0.push(step);
        let is_collected = self.collect(whole, bare);
        self.path.0.pop();
        is_collected
    }
}

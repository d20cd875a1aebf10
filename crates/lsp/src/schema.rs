//! Finds the fields and variants that the schema allows at a place in a file.

use gameday_loader::catalog::definitions::{self, Definition, Field, TypePart, Variant};

use crate::tokens::Frame;

pub(crate) struct Schema(Vec<Definition>);

/// What can be written at a place.
#[derive(Default)]
pub(crate) struct Expected<'a> {
    /// The fields of the innermost struct.
    pub(crate) fields: Vec<&'a Field>,
    /// The type of the value. It is empty where only a field can follow.
    pub(crate) value: &'a [TypePart],
}

impl Schema {
    pub(crate) fn new() -> Schema {
        Schema(definitions::all())
    }

    /// The struct or enum that `value` is, or is a part of, as an environment is of a scenario.
    fn definition(&self, value: &[TypePart]) -> Option<&Definition> {
        let part = value.first()?;
        let key = part.definition.as_deref().or(part.text.strip_prefix("fields of a "))?;
        self.0.iter().find(|definition| definition.key == key)
    }

    pub(crate) fn variants(&self, value: &[TypePart]) -> &[Variant] {
        self.definition(value).map_or(&[], |definition| &definition.variants)
    }

    pub(crate) fn expected(&self, frames: &[Frame<'_>]) -> Expected<'_> {
        let Some((root, inner)) = frames.split_first() else { return Expected::default() };
        let key = if root.name == "Study" { "Study" } else { "Scenario" };
        let fields = self.0.iter().filter(|definition| definition.key == key).flat_map(|own| &own.fields).collect();
        inner.iter().fold(member(fields, &[], root), |outer, frame| self.enter(outer.value, frame))
    }

    /// What can be written inside `frame`, which opens a value of the type `value`.
    fn enter<'a>(&'a self, value: &'a [TypePart], frame: &Frame<'_>) -> Expected<'a> {
        let container = value.first().map_or("", |part| part.text.as_str());
        let own_fields = |value| self.definition(value).into_iter().flat_map(|definition| &definition.fields);
        let of_variant = |variant: &'a Variant| variant.fields.iter().chain(own_fields(&variant.value));
        match (frame.bracket, container) {
            ('[', "list of ") | ('{', "map of string to ") => Expected { fields: Vec::new(), value: &value[1..] },
            ('(', _) if ["Some", "Replace"].contains(&frame.name) && frame.key.is_none() => {
                Expected { fields: Vec::new(), value }
            }
            ('(', "(") => {
                let element = value[1..].split(|part| part.text == ", ").nth(frame.index);
                Expected { fields: Vec::new(), value: element.unwrap_or_default() }
            }
            ('(', _) => match self.variants(value).iter().find(|variant| variant.name == frame.name) {
                Some(variant) => member(of_variant(variant).collect(), &variant.value, frame),
                // Without a name, the fields are merged into those of whichever variant an earlier file has.
                None => {
                    let merged = self.variants(value).iter().filter(|_| frame.name.is_empty()).flat_map(of_variant);
                    member(own_fields(value).chain(merged).collect(), &[], frame)
                }
            },
            _ => Expected::default(),
        }
    }
}

/// What can be written in the current member of `frame`, which has these `fields` or else this `content`.
fn member<'a>(fields: Vec<&'a Field>, content: &'a [TypePart], frame: &Frame<'_>) -> Expected<'a> {
    let value = match frame.key {
        Some(key) => fields.iter().find(|field| field.name == key).map_or(&[][..], |field| &field.value),
        None if fields.is_empty() => content,
        None => &[],
    };
    Expected { fields, value }
}

//! Looks up nginx directives, including those inherited from enclosing blocks, and parses their values.

use crate::proxy::directive::{Directive, Format, Usage};
use crate::units::seconds;
use crate::value_origin::Sourced;

const NGINX: &str = "nginx";
/// Imported durations are capped at 30 days, since longer ones make no difference to a simulation.
const SECONDS_MAX: f64 = 30.0 * 86_400.0;

pub(super) const TIME: Format<f64> = Format(time, "expected a duration, such as 5s");
const SWITCH: Format<bool> = Format(switch, "expected on or off");

fn time(text: &str) -> Option<f64> {
    let months = text.strip_suffix('M').and_then(|count| count.parse::<u32>().ok());
    let seconds = months.map(|count| f64::from(count) * 30.0 * 86_400.0).or_else(|| seconds(&text.replace(' ', "")));
    seconds.filter(|_| !text.is_empty()).map(|seconds| seconds.min(SECONDS_MAX))
}

fn switch(text: &str) -> Option<bool> {
    ["off", "on"].iter().position(|known| known.eq_ignore_ascii_case(text)).map(|index| index == 1)
}

/// Marks `value` as an nginx default.
pub(super) fn default<T>(value: T) -> Sourced<T> {
    Sourced::default_of(NGINX, value)
}

/// An nginx block and its enclosing blocks, outermost first.
#[derive(Clone)]
pub(super) struct Scope<'a>(Vec<&'a Directive>);

impl<'a> Scope<'a> {
    pub(super) fn new(block: &'a Directive) -> Scope<'a> {
        Scope(vec![block])
    }

    pub(super) fn enter(&self, block: &'a Directive) -> Scope<'a> {
        Scope([&self.0[..], &[block]].concat())
    }

    /// The innermost block.
    pub(super) fn block(&self) -> &'a Directive {
        self.0[self.0.len() - 1]
    }

    /// The `server` block.
    pub(super) fn server(&self) -> &'a Directive {
        self.0.get(1).unwrap_or(&self.0[0])
    }

    /// Finds the directive called `name` in the innermost block that has one.
    pub(super) fn find(&self, name: &str) -> Option<&'a Directive> {
        self.0.iter().rev().find_map(|block| block.find(name))
    }

    pub(super) fn value<T>(&self, name: &str, format: &Format<T>) -> Option<Sourced<T>> {
        self.find(name)?.value(format)
    }

    /// Returns all directives called `name` from the innermost block that has any, because nginx does not merge
    /// repeated directives with those of outer blocks.
    pub(super) fn list(&self, name: &str) -> Vec<&'a Directive> {
        let lists = self.0.iter().rev().map(|block| block.all(name).collect::<Vec<_>>());
        lists.into_iter().find(|list| !list.is_empty()).unwrap_or_default()
    }

    /// Whether the on/off directive `name` is on. Marks it as handled, since it only controls how other directives
    /// apply.
    pub(super) fn is_on(&self, name: &str) -> bool {
        self.find(name).is_some_and(|directive| {
            let is_on = switch(directive.first());
            directive.head.mark(if is_on.is_some() { Usage::Accepted } else { Usage::Invalid(SWITCH.1) });
            is_on == Some(true)
        })
    }
}

//! Reads a text that has only some fields of a scenario.
//!
//! A program that builds its own `Scenario` gives it newer settings with such a text, as in `Scenario(allow: [Abort])`.

use gameday_spec::schema::Scenario;
use gameday_syntax::tree::Item;

use crate::text::Source;

/// Returns `scenario` with the values of `partial`, or `None` if they do not make a scenario together.
pub(crate) fn completed(partial: &Source, scenario: &Scenario) -> Option<Scenario> {
    let mut tree = Item::parse(&Source::new("", scenario.written())).ok()?;
    merge(&mut tree, &Item::parse(partial).ok()?);
    Scenario::from_source(&Source::new("", tree.file())).ok()
}

/// Writes the values of `partial` into `whole`. Fields are matched by name, and the elements of a list by position.
fn merge(whole: &mut Item, partial: &Item) {
    let is_same_variant = whole.head().is_empty() || partial.head().is_empty() || whole.head() == partial.head();
    if whole.members().is_empty() || whole.bracket() != partial.bracket() || !is_same_variant {
        whole.replace(partial.clone());
        return;
    }

    for (index, member) in partial.members().iter().enumerate() {
        let counterpart =
            if partial.has_keys() { whole.at_mut(&[&member.name]) } else { whole.members_mut().get_mut(index) };
        match counterpart {
            Some(counterpart) => merge(counterpart, member),
            None => whole.push(member.clone()),
        }
    }
}

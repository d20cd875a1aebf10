//! Scales the values that are marked as guesses.

use gameday_loader::Loaded;
use gameday_loader::guessed_unknowns::GuessedQuantity;
use gameday_loader::text::Source;
use gameday_syntax::tree::Item;
use sim_core::{Bytes, Rate, SimDuration};

/// The integer fields that are scaled.
const COUNTS: [&str; 6] = ["workers", "cores", "replicas", "max", "queue", "partitions"];

/// A guessed value without members, and where it stands.
pub struct GuessedValue<'a> {
    pub item: &'a Item,
    /// The fields and variants that lead to the value, such as `services`, `endpoints`, `Work`, `LogNormal` and `mean`.
    /// Map keys are left out, because users choose them.
    within: &'a [String],
}

impl GuessedValue<'_> {
    /// Whether the value is, or is a part of, one of these fields or variants.
    pub fn is_within(&self, names: &[&str]) -> bool {
        self.within.iter().any(|name| names.contains(&name.as_str()))
    }

    pub fn quantity(&self) -> GuessedQuantity {
        match self.duration() {
            Some(time) if self.is_within(&["startup"]) && !self.is_within(&["probes"]) => {
                GuessedQuantity::Startup(time.as_secs_f64())
            }
            _ if self.is_within(&["Work", "Sleep"]) => GuessedQuantity::ServiceTime,
            _ if self.is_within(&["rate"]) => GuessedQuantity::Rate,
            _ if self.is_within(&["workers", "cores"]) => GuessedQuantity::Workers,
            _ if self.is_within(&["base"]) => GuessedQuantity::Memory,
            _ => GuessedQuantity::Other,
        }
    }

    /// Whether the value times `factor` is within the range of the guess.
    pub fn allows(&self, factor: f64) -> bool {
        let (low, high) = self.quantity().factors();
        (low..=high).contains(&factor)
    }

    pub fn duration(&self) -> Option<SimDuration> {
        self.item.as_string()?.parse().ok()
    }

    /// The value times `factor`, if it is a duration or a count that describes the system rather than the run.
    pub fn scaled(&self, factor: f64) -> Option<Item> {
        if matches!(self.within, [field] if ["duration", "warm_up"].contains(&field.as_str())) {
            return None;
        } else if let Some(duration) = self.duration() {
            return Some(Item::string(&duration.scale(factor).to_string()));
        }
        let count: u32 = self.item.head().parse().ok().filter(|_| COUNTS.contains(&self.item.key()))?;
        Some(Item::literal((f64::from(count) * factor).ceil().to_string()))
    }

    /// The value times `factor`, if it is a rate.
    pub fn scaled_rate(&self, factor: f64) -> Option<Item> {
        let rate: Rate = self.item.as_string()?.parse().ok()?;
        Some(Item::string(&Rate::per_second(rate.as_per_second() * factor).to_string()))
    }

    /// The value times `factor`, if it is an amount of memory.
    pub fn scaled_size(&self, factor: f64) -> Option<Item> {
        let size: Bytes = self.item.as_string()?.parse().ok()?;
        Some(Item::string(&Bytes::new((size.count() as f64 * factor) as u64).to_string()))
    }
}

/// A function that returns a new literal for a guessed value, or `None` to keep it.
pub type Change<'a> = &'a dyn Fn(&GuessedValue<'_>) -> Option<Item>;

/// A copy of `item` with its guessed values changed. They remain guesses.
pub fn changed(item: &Item, change: Change<'_>) -> Item {
    let mut copy = item.clone();
    apply(&mut copy, &mut Vec::new(), change);
    copy
}

fn apply(item: &mut Item, within: &mut Vec<String>, change: Change<'_>) {
    if item.bracket().is_none() {
        let new = item.is_guess().then(|| change(&GuessedValue { item, within })).flatten();
        return new.into_iter().for_each(|new| item.set_literal(new.head().to_owned()));
    }
    let is_struct = item.bracket() == Some('(');
    let outer = within.len();
    within.extend(Some(item.head().to_owned()).filter(|name| !["", "Scenario"].contains(&name.as_str())));
    let own = within.len();
    for member in item.members_in_place() {
        within.extend(Some(member.name.clone()).filter(|name| is_struct && !name.is_empty()));
        apply(member, within, change);
        within.truncate(own);
    }
    within.truncate(outer);
}

/// The tree of a loaded scenario.
pub fn tree(loaded: &Loaded) -> Item {
    Item::parse(&Source::new("", loaded.text.as_str())).unwrap_or_default()
}

/// Whether the rate of a workload is a guess.
pub fn has_guessed_rate(loaded: &Loaded) -> bool {
    tree(loaded).all("workloads").iter().any(|workload| workload.get("rate").is_some_and(Item::has_guess))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn doubled(text: &str) -> String {
        changed(&Item::new(text), &|value| value.scaled(2.0)).compact()
    }

    #[test]
    fn times_and_counts_are_scaled_but_not_rates_names_or_the_duration_of_the_run() {
        let text =
            r#"Scenario(duration: "1min", rate: "10/s", workers: 5, priority: 4, a: { "max": 1, "\"1s": "5ms" })"#;
        assert_eq!(doubled(text), text);
        assert_eq!(doubled(&format!("{text} // guess")), text.replace(": 5,", ": 10,").replace("5ms", "10ms"));
    }

    #[test]
    fn line_breaks_do_not_change_what_a_guess_covers() {
        let sleeps = |text: &str| {
            let scale = |value: &GuessedValue<'_>| value.scaled(2.0).filter(|_| value.is_within(&["Sleep"]));
            changed(&Item::new(format!("[\n{text}\nSleep(\"1ms\")]")), &scale).compact()
        };
        for text in [
            "Sleep(Uniform(low: \"1ms\", high: \"2ms\")), // guess",
            "Sleep(Uniform(\nlow: \"1ms\", high: \"2ms\", // guess\n)),",
            "Sleep(Uniform(\nlow: \"1ms\",\nhigh: \"2ms\",\n)), // guess",
            "Sleep( // guess\nUniform(low: \"1ms\", high: \"2ms\")),",
        ] {
            assert_eq!(sleeps(text), r#"[Sleep(Uniform(low: "2ms", high: "4ms")), Sleep("1ms")]"#, "{text}");
        }
    }
}

//! One run of a search: the result of each goal and the states reached, stored so that processes can share the work.

use std::io;
use std::sync::atomic::Ordering;

use scenarios::Loaded;
use scenarios::study::{CellName, ClaimResult, Fingerprint, Piece, once};
use sim_core::Time;
use sim_core::rng::{hash_name, mix};
use sim_core::search::Coverage;

use crate::goal::{self, Goal, Measured};
use crate::hunt::Limits;
use crate::states::States;
use crate::subject::Subject;

/// Ends a text that is whole.
const END: &str = "end\n";

/// What a run yields; nothing where it could not be run to its end.
pub(crate) struct Trial(pub(crate) Option<(Vec<Measured>, Coverage)>);

impl Trial {
    /// A replication of a scenario's text, unless somebody else has run it.
    pub(crate) fn of(
        subject: &Subject,
        text: &str,
        replication: u32,
        limits: &Limits<'_>,
    ) -> io::Result<ClaimResult<Trial>> {
        let Ok(loaded) = subject.load(text) else { return Ok(ClaimResult::Done(Trial(None))) };
        let identity = |goal: &Goal| hash_name(&goal.expect.as_ref().map(goal::written).unwrap_or_default());
        let all = subject.goals.iter().fold(Fingerprint::of(&loaded).0, |hash, goal| mix(hash ^ identity(goal)));
        let make = || {
            let ran = run(subject, &loaded, replication, limits);
            (ran.is_some() || !limits.stop.load(Ordering::Relaxed)).then_some(Trial(ran))
        };
        let name = CellName { point: Fingerprint(all), replication };
        once((limits.store, limits.stop), name, || limits.progress.advanced(1.0, 0), Some(make))
    }
}

fn run(subject: &Subject, loaded: &Loaded, replication: u32, limits: &Limits<'_>) -> Option<(Vec<Measured>, Coverage)> {
    let mut states = States::new(&loaded.scenario);
    let (checks, events) =
        scenarios::run::checked((&loaded.scenario, &loaded.inputs), replication, &|_| {}, &mut states, limits.stop)?;
    limits.progress.advanced(1.0, events);
    // Broken promises come first, then what the file expects, whose last are the goals.
    let promises = (checks.len() - loaded.scenario.expect.len()) as f64;
    let mut checks = checks[checks.len() - subject.goals.iter().filter(|goal| goal.expect.is_some()).count()..].iter();
    let measured = |goal: &Goal| match goal.expect.as_ref().and_then(|_| checks.next()) {
        Some(check) => goal.measured(check),
        None => Measured {
            value: promises,
            unit: "broken".to_owned(),
            used: goal.used(promises, ""),
            fails: promises > 0.0,
        },
    };
    Some((subject.goals.iter().map(measured).collect(), states.coverage))
}

/// A line a goal, then a line a state.
impl Piece for Trial {
    fn text(&self) -> String {
        let Some((goals, states)) = &self.0 else { return END.to_owned() };
        let goals =
            goals.iter().map(|Measured { value, unit, used, fails }| format!("{value}\t{unit}\t{used}\t{fails}\n"));
        goals.chain(states.0.iter().map(|(state, at)| format!("{state}\t{}\n", at.as_nanos()))).collect::<String>()
            + END
    }

    fn parse(text: &str) -> Option<Trial> {
        let (mut goals, mut states) = (Vec::new(), Coverage::default());
        for line in text.strip_suffix(END)?.lines() {
            match line.split('\t').collect::<Vec<_>>()[..] {
                [value, unit, used, fails] => goals.push(Measured {
                    value: value.parse().ok()?,
                    unit: unit.to_owned(),
                    used: used.parse().ok()?,
                    fails: fails.parse().ok()?,
                }),
                [state, at] => _ = states.0.insert(state.parse().ok()?, Time::from_nanos(at.parse().ok()?)),
                _ => return None,
            }
        }
        Some(Trial((text != END).then_some((goals, states))))
    }
}

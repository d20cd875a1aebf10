//! A nemesis whose script injects and lifts faults.
//!
//! Each function that concerns a fault takes that fault's name as an optional first argument.

use std::cell::RefCell;

use models::nemesis::{Context, Fault, Nemesis, Victim, VictimType};
use rhai::{Array, Dynamic, Engine, NativeCallContext};
use sim_core::RequestRng;

use crate::engine::{Fallible, Named, number};
use crate::running_script::Instance;

pub(crate) const INPUTS: [&str; 1] = ["now"];
/// The functions that need the targets, and those that could call them by name.
const READ_TARGETS: [&str; 4] = ["targets", "leader", "busiest", "Fn"];

/// A function of scripts. It gets the position of its fault, and the remaining arguments.
type Function = fn(&mut Context, usize, &[Dynamic]) -> Fallible<Dynamic>;

/// Each function with the most arguments that follow the name of a fault.
const FUNCTIONS: [(&str, usize, Function); 7] = [
    ("inject", 2, inject),
    ("lift", 1, lift),
    ("strength", 1, strength),
    ("active", 0, |context, fault, _| Ok((context.faults[fault].active > 0).into())),
    ("targets", 0, |context, fault, _| Ok(context.faults[fault].targets.clone().into())),
    ("leader", 0, leader),
    ("busiest", 0, busiest),
];

thread_local! {
    /// The context of the script that is running on this thread.
    static CONTEXT: RefCell<Option<Context>> = const { RefCell::new(None) };
}

fn with_context<T>(act: impl FnOnce(&mut Context) -> Fallible<T>) -> Fallible<T> {
    CONTEXT.with_borrow_mut(|context| act(context.as_mut().ok_or("only the script of a fault has this function")?))
}

fn call(site: &NativeCallContext<'_>, function: Function, most: usize, arguments: &[Dynamic]) -> Fallible<Dynamic> {
    with_context(|context| {
        let (fault, arguments) = match arguments.first().and_then(|first| first.as_immutable_string_ref().ok()) {
            Some(name) => (fault_named(context, &name)?, &arguments[1..]),
            None if arguments.len() > most => {
                return Err("the first of these arguments must be the name of a fault".into());
            }
            None => (0, arguments),
        };

        let position = site.call_position();
        context.faults[fault].script_position =
            Some((position.line().unwrap_or(0) as u32, position.position().unwrap_or(0) as u32));
        function(context, fault, arguments)
    })
}

fn fault_named(context: &mut Context, name: &str) -> Fallible<usize> {
    let position = context.faults.iter().position(|fault| fault.name == name);
    position.ok_or_else(|| format!("no fault named {name:?} has `when: By({:?})`", context.fault().name).into())
}

/// Reads one victim, an array of them, or `()` for none.
fn victims(value: &Dynamic) -> Fallible<Vec<Victim>> {
    let values = value.clone().into_array().unwrap_or_else(|_| vec![value.clone()]);

    let mut found = Vec::new();
    for value in values.into_iter().filter(|value| !value.is_unit()) {
        found.push(
            value.try_cast_result().map_err(|other| format!("expected victims from targets(), found {other:?}"))?,
        );
    }
    Ok(found)
}

fn inject(context: &mut Context, fault: usize, arguments: &[Dynamic]) -> Fallible<Dynamic> {
    let fault = &mut context.faults[fault];

    // `[follower, leader()]` is not the intended stage if there is no leader.
    let lacks_victim = |value: &Dynamic| value.as_array_ref().is_ok_and(|array| array.iter().any(Dynamic::is_unit));
    fault.lacks_victim = arguments.iter().any(lacks_victim);

    match arguments {
        [] => fault.inject()?,
        [named] => fault.inject_into(&victims(named)?)?,
        [named, senders, ..] => fault.inject_between(&victims(named)?, &victims(senders)?)?,
    }
    Ok(Dynamic::UNIT)
}

fn lift(context: &mut Context, fault: usize, arguments: &[Dynamic]) -> Fallible<Dynamic> {
    match arguments.first() {
        None => context.faults[fault].lift()?,
        Some(named) => context.faults[fault].lift_from(&victims(named)?)?,
    }
    Ok(Dynamic::UNIT)
}

fn strength(context: &mut Context, fault: usize, arguments: &[Dynamic]) -> Fallible<Dynamic> {
    context.faults[fault].set_strength(number(arguments.first().ok_or("strength() needs a number")?)?)?;
    Ok(Dynamic::UNIT)
}

fn leader(context: &mut Context, fault: usize, _: &[Dynamic]) -> Fallible<Dynamic> {
    let leader = context.faults[fault].targets.iter().find(|victim| context.is_leader(victim));
    Ok(leader.copied().map_or(Dynamic::UNIT, Dynamic::from))
}

fn busiest(context: &mut Context, fault: usize, _: &[Dynamic]) -> Fallible<Dynamic> {
    let Fault { targets, victim_type, .. } = &context.faults[fault];
    if *victim_type == Some(VictimType::Member) {
        return Err("the load of Raft members is not known; use leader()".into());
    }

    let busiest = targets
        .iter()
        .rev()
        .max_by(|first, second| first.cpu.total_cmp(&second.cpu).then(first.in_flight.cmp(&second.in_flight)));
    Ok(busiest.copied().map_or(Dynamic::UNIT, Dynamic::from))
}

fn shuffled(mut array: Array) -> Fallible<Array> {
    with_context(|context| {
        for last in (1..array.len()).rev() {
            array.swap(last, (context.random() * (last + 1) as f64) as usize);
        }
        Ok(array)
    })
}

pub(crate) fn add_functions(engine: &mut Engine) {
    for (name, most, function) in FUNCTIONS {
        engine.register_fn(name, move |site: NativeCallContext<'_>| call(&site, function, most, &[]));
        engine.register_fn(name, move |site: NativeCallContext<'_>, first: Dynamic| {
            call(&site, function, most, &[first])
        });
        if most > 0 {
            engine.register_fn(name, move |site: NativeCallContext<'_>, first: Dynamic, second: Dynamic| {
                call(&site, function, most, &[first, second])
            });
        }
        if most > 1 {
            engine.register_fn(
                name,
                move |site: NativeCallContext<'_>, first: Dynamic, second: Dynamic, third: Dynamic| {
                    call(&site, function, most, &[first, second, third])
                },
            );
        }
    }
    engine.register_fn("shuffled", shuffled);
    engine.register_fn("random_for", |victim: Victim| with_context(|context| Ok(context.random_for(&victim))));

    let fields: [Named<Victim, Dynamic>; 8] = [
        ("number", |victim| i64::from(victim.number).into()),
        ("zone", |victim| i64::from(victim.zone).into()),
        ("is_hit", |victim| victim.is_hit.into()),
        ("is_ready", |victim| victim.is_ready.into()),
        ("pods", |victim| i64::from(victim.pods).into()),
        ("in_flight", |victim| i64::from(victim.in_flight).into()),
        ("cpu", |victim| victim.cpu.into()),
        ("age", |victim| victim.age.as_secs_f64().into()),
    ];
    engine.register_type_with_name::<Victim>("victim");
    for (name, field) in fields {
        engine.register_get(name, move |victim: &mut Victim| field(*victim));
    }
    engine.register_get("is_leader", |victim: &mut Victim| with_context(|context| Ok(context.is_leader(victim))));
    engine.register_fn("==", |first: Victim, second: Victim| first == second);
    engine.register_fn("!=", |first: Victim, second: Victim| first != second);
}

#[derive(Clone)]
pub(crate) struct ScriptedNemesis {
    script: Instance,
    /// The names of the metrics, followed by those of the triggers.
    variables: Vec<String>,
    reads_targets: bool,
}

impl ScriptedNemesis {
    pub(crate) fn new(script: Instance, variables: &[&str], called: &[String]) -> ScriptedNemesis {
        ScriptedNemesis {
            script,
            variables: variables.iter().map(|name| (*name).to_owned()).collect(),
            reads_targets: called.iter().any(|name| READ_TARGETS.contains(&name.as_str())),
        }
    }
}

impl Nemesis for ScriptedNemesis {
    fn evaluate(&mut self, context: &mut Context) {
        let metrics = context.metrics.iter().copied().map(Dynamic::from_float);
        let values = metrics.chain(context.fired.iter().copied().map(Dynamic::from_bool));
        for (name, value) in self.variables.iter().zip(values) {
            self.script.set(name, value);
        }
        self.script.set_time(context.now);

        let mut rng = RequestRng::new(context.seed);
        CONTEXT.set(Some(std::mem::take(context)));
        let result = self.script.evaluate(Some(&mut rng));
        *context = CONTEXT.take().expect("a script cannot take the context");
        context.draws += u64::from(rng.number() != context.seed);

        // Other kinds of script return their decision, which would go unnoticed here.
        if result.is_bool() || result.is_int() || result.is_float() {
            self.script.reject(&result, "nothing, because a fault script acts through inject(), lift() and strength()");
        }
    }

    fn reads_targets(&self) -> bool {
        self.reads_targets
    }
}

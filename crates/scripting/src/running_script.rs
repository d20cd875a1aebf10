//! A running Rhai script and its persistent state. The script is evaluated whenever the strategy that it implements
//! makes a decision.

use std::rc::Rc;
use std::sync::Arc;

use models::script::Parameter;
use rhai::{AST, Array, Dynamic, EvalAltResult, Map, Position, Scope};
use sim_core::{Rate, Ratio, RequestRng, SimDuration, Time};

use crate::compilation::{Checked, lower_first};
use crate::engine::{CALLS_MAX, DEPTH_MAX, DRAWS, ELEMENTS_MAX, ENGINE, OPERATIONS_MAX, STRICT_ENGINE, VARIABLE_USES};
use crate::runtime_error::Failure;

/// The names of the variables that are available in every kind of script.
pub(crate) const COMMON: [&str; 2] = [STATE, FIRST];
pub(crate) const STATE: &str = "state";
pub(crate) const FIRST: &str = "first";
/// The size and depth of the script's `state` are checked after each of the first `MEASURED_EVERY` evaluations, and from
/// then on once per `MEASURED_EVERY` evaluations. Rhai itself limits only the size of single values.
const MEASURED_EVERY: u64 = 32;

#[derive(Clone)]
pub(crate) struct Instance {
    script: Arc<Checked>,
    ast: Rc<AST>,
    /// The parameters, the state and the inputs that the script reads.
    scope: Scope<'static>,
    pub(crate) evaluations: u64,
    /// The time of the current evaluation, if it is known.
    now: Option<Time>,
}

impl Instance {
    pub(crate) fn new(script: &Arc<Checked>) -> Instance {
        let mut scope = Scope::new();
        for name in &script.used {
            let value = match (script.params.get(name), name.as_str()) {
                (Some(parameter), _) => constant(parameter),
                (None, STATE) => Map::new().into(),
                (None, _) => Dynamic::UNIT,
            };
            scope.push_dynamic(name.as_str(), value);
        }
        let ast = Rc::new(script.text.parse(&scope).expect("the script compiled when it was loaded"));
        Instance { script: Arc::clone(script), ast, scope, evaluations: 0, now: None }
    }

    pub(crate) fn uses(&self, name: &str) -> bool {
        self.scope.contains(name)
    }

    /// The variable `name`, if the script uses it.
    pub(crate) fn variable(&mut self, name: &str) -> Option<&mut Dynamic> {
        self.scope.get_mut(name)
    }

    /// Sets an input variable, if the script uses it.
    pub(crate) fn set(&mut self, name: &str, value: impl Into<Dynamic>) {
        if let Some(variable) = self.variable(name) {
            *variable = value.into();
        }
    }

    pub(crate) fn set_time(&mut self, now: Time) {
        self.now = Some(now);
        self.set("now", now.as_secs_f64());
    }

    /// Evaluates the script, and returns its last value. An error ends the run.
    pub(crate) fn evaluate(&mut self, rng: Option<&mut RequestRng>) -> Dynamic {
        self.set(FIRST, self.evaluations == 0);
        self.evaluations += 1;
        sim_core::work::count(self.scope.len() as u64);
        DRAWS.set(rng.as_deref().copied());
        VARIABLE_USES.set(0);
        let variables = self.scope.len();
        let engine = if self.script.needs_strict_operators { &STRICT_ENGINE } else { &ENGINE };
        let result = engine.with(|engine| {
            let result = engine.eval_ast_with_scope::<Dynamic>(&mut self.scope, &self.ast);
            self.scope.rewind(variables);
            let is_due = self.evaluations < MEASURED_EVERY || self.evaluations.is_multiple_of(MEASURED_EVERY);
            match is_due.then(|| self.scope.get(STATE)).flatten() {
                Some(state) if is_deeper(state, DEPTH_MAX) => {
                    result.and(Err(format!("`{STATE}` is nested more than {DEPTH_MAX} deep").into()))
                }
                Some(state) => result.and_then(|value| engine.ensure_data_size_within_limits(state).map(|()| value)),
                None => result,
            }
        });
        rng.into_iter().zip(DRAWS.take()).for_each(|(rng, advanced)| *rng = advanced);
        result.unwrap_or_else(|error| self.fail_with(*error))
    }

    /// Ends the run, because the script has returned `found` where `expected` is needed.
    #[cold]
    pub(crate) fn reject(&self, found: &Dynamic, expected: &str) -> ! {
        let found = match found.is_unit() {
            true => "nothing".to_owned(),
            false => format!("{found:?}"),
        };
        self.fail(self.script.text.end(), &format!("the result must be {expected}, found {found}"))
    }

    #[cold]
    fn fail_with(&self, mut error: EvalAltResult) -> ! {
        let mut position = error.take_position();
        while let EvalAltResult::ErrorInFunctionCall(_, _, mut inner, _) = error {
            position = inner.take_position().or_else(position);
            error = *inner;
        }
        let message = match error {
            EvalAltResult::ErrorTooManyOperations(_) => {
                format!("more than {OPERATIONS_MAX} operations in one evaluation, as in an endless loop")
            }
            EvalAltResult::ErrorStackOverflow(_) => format!("function calls are nested more than {CALLS_MAX} deep"),
            EvalAltResult::ErrorDataTooLarge(..) => format!("a value has more than {ELEMENTS_MAX} elements or bytes"),
            EvalAltResult::ErrorPropertyNotFound(name, _) => {
                format!("the field `{name}` does not exist or has not been set")
            }
            EvalAltResult::ErrorRuntime(value, _) => value.to_string(),
            other => lower_first(&other.to_string()),
        };
        self.fail(position.or_else(self.script.text.end()), &message)
    }

    fn fail(&self, position: Position, message: &str) -> ! {
        let when = self.now.map(|now| SimDuration::from_millis(now.as_nanos() / 1_000_000));
        let when = when.map(|time| format!(" ({time} into the run)")).unwrap_or_default();
        Failure(self.script.text.describe(position, message) + &when).raise()
    }
}

/// Whether `value` has more than `levels` levels of arrays and maps.
pub(crate) fn is_deeper(value: &Dynamic, levels: usize) -> bool {
    let is_too_deep = |inner: &Dynamic| levels == 0 || is_deeper(inner, levels - 1);
    value.read_lock::<Array>().is_some_and(|array| array.iter().any(is_too_deep))
        || value.read_lock::<Map>().is_some_and(|map| map.values().any(is_too_deep))
}

/// Converts a parameter to a script value. Every number becomes a float, so that a whole value in a parameter sweep
/// does not cause integer division.
pub(crate) fn constant(parameter: &Parameter) -> Dynamic {
    let quantity = |text: &str| {
        let seconds = text.parse().ok().map(SimDuration::as_secs_f64);
        seconds.or(text.parse().ok().map(Ratio::fraction)).or(text.parse().ok().map(Rate::as_per_second))
    };
    match parameter {
        Parameter::Bool(value) => (*value).into(),
        Parameter::Integer(value) => (*value as f64).into(),
        Parameter::Float(value) => (*value).into(),
        Parameter::Text(text) => quantity(text).map_or_else(|| text.as_str().into(), Dynamic::from_float),
    }
}

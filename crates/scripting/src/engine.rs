//! The interpreter, with its limits and the functions that every script has.
//!
//! Rhai's maths package depends on the platform, and its core package can sleep, so neither is loaded.

use std::cell::Cell;
use std::collections::BTreeMap;

use models::script::Role;
use rhai::packages::{
    ArithmeticPackage, BasicArrayPackage, BasicFnPackage, BasicIteratorPackage, BasicMapPackage, BasicStringPackage,
    LogicPackage, Package,
};
use rhai::{Array, Dynamic, Engine, EvalAltResult, EvalContext, FnPtr, NativeCallContext};
use sim_core::{Draw, RequestRng};

/// The maximum number of operations in one evaluation.
pub(crate) const OPERATIONS_MAX: u64 = 100_000;
/// The maximum number of elements in an array or a map, including nested ones.
pub(crate) const ELEMENTS_MAX: usize = 10_000;
/// The deepest nesting of arrays and maps in a script's `state`.
pub(crate) const DEPTH_MAX: usize = 100;
/// The same for any variable during an evaluation. Building a deeper value takes minutes, because each level is a copy.
const VARIABLE_LEVELS_MAX: usize = 1_000;
/// The maximum total size of the strings in a value, in bytes.
const STRING_MAX: usize = 10_000;
/// The deepest nesting of function calls.
pub(crate) const CALLS_MAX: usize = 16;
/// The deepest nesting of expressions and blocks.
const NESTING_MAX: usize = 48;
const VARIABLES_MAX: usize = 200;
/// The sizes of all variables are checked once in this many uses of a variable.
const USES_PER_CHECK: u32 = 64;
/// The words and operators that a script cannot use, with what to write instead.
pub(crate) const DISABLED: [(&str, &str); 6] = [
    ("curry", "pass the values as arguments"),
    ("**", "use pow(x, y)"),
    ("**=", "use pow(x, y)"),
    ("eval", "a script cannot run other code"),
    ("print", "use `throw value` to see a value"),
    ("debug", "use `throw value` to see a value"),
];

/// The roles that have functions of their own.
const ROLES: [(Role, &str, AddFunctions); 3] = [
    (Role::Nemesis, "a fault", crate::nemesis::add_functions),
    (Role::Balancer, "a balancer", crate::balancer::add_functions),
    (Role::QueueOrder, "a queue order", crate::queue_order::add_functions),
];

type AddFunctions = fn(&mut Engine);

pub(crate) type Fallible<T> = Result<T, Box<EvalAltResult>>;

/// A Rust function, paired with the name that scripts use for it.
pub(crate) type Named<A, B> = (&'static str, fn(A) -> B);

thread_local! {
    /// Rhai's values are not `Send`, so each thread has its own interpreter.
    pub(crate) static ENGINE: Engine = engine();
    /// A slower interpreter with [strict comparison operators](crate::strict_comparisons).
    pub(crate) static STRICT_ENGINE: Engine = crate::strict_comparisons::strict(engine());
    /// The random number generator of the running script, if it has one.
    pub(crate) static DRAWS: Cell<Option<RequestRng>> = const { Cell::new(None) };
    /// How often the current evaluation has used a variable.
    pub(crate) static VARIABLE_USES: Cell<u32> = const { Cell::new(0) };
}

fn engine() -> Engine {
    let mut engine = Engine::new_raw();
    // The order of registration matters: Rhai searches the last registered package first.
    BasicFnPackage::new().register_into_engine(&mut engine);
    BasicStringPackage::new().register_into_engine(&mut engine);
    BasicIteratorPackage::new().register_into_engine(&mut engine);
    BasicMapPackage::new().register_into_engine(&mut engine);
    BasicArrayPackage::new().register_into_engine(&mut engine);
    LogicPackage::new().register_into_engine(&mut engine);
    ArithmeticPackage::new().register_into_engine(&mut engine);
    engine.set_strict_variables(true).set_fail_on_invalid_map_property(true);
    engine.set_max_operations(OPERATIONS_MAX).set_max_call_levels(CALLS_MAX).set_max_variables(VARIABLES_MAX);
    engine.on_progress(|_| {
        sim_core::work::count(1);
        None
    });
    engine.set_max_expr_depths(NESTING_MAX, NESTING_MAX);
    engine.set_max_array_size(ELEMENTS_MAX).set_max_map_size(ELEMENTS_MAX).set_max_string_size(STRING_MAX);
    for (symbol, _) in DISABLED {
        engine.disable_symbol(symbol);
    }
    #[expect(deprecated, reason = "Rhai marks this function as volatile, and has no other hook with the variables")]
    engine.on_var(|_, _, context| check_variables(&context).map(|()| None));
    add_mathematics(&mut engine);
    add_sorting(&mut engine);
    engine.register_fn("random", || draw(|rng| rng.unit()));
    for (.., add_functions) in ROLES {
        add_functions(&mut engine);
    }
    engine
}

/// The functions that only other roles than `role` have, each with a description of its role.
pub(crate) fn foreign_functions(role: Role) -> BTreeMap<String, &'static str> {
    let mut found = BTreeMap::new();
    for (_, owner, add_functions) in ROLES.into_iter().filter(|(other, ..)| *other != role) {
        let mut engine = Engine::new_raw();
        add_functions(&mut engine);
        found.extend(engine.collect_fn_metadata(
            None,
            |function| Some((function.metadata.name.to_string(), owner)),
            true,
        ));
    }
    found
}

/// Limits the size of the variables. For `table[i] = row`, Rhai itself measures only the row.
fn check_variables(context: &EvalContext<'_, '_, '_, '_, '_, '_>) -> Fallible<()> {
    VARIABLE_USES.set(VARIABLE_USES.get() + 1);
    if !VARIABLE_USES.get().is_multiple_of(USES_PER_CHECK) {
        return Ok(());
    }

    for value in context.scope().iter_raw().map(|(_, _, value)| value).chain(context.this_ptr()) {
        if crate::running_script::is_deeper(value, VARIABLE_LEVELS_MAX) {
            return Err(format!("a variable is nested more than {VARIABLE_LEVELS_MAX} deep").into());
        }
        context.engine().ensure_data_size_within_limits(value)?;
    }
    Ok(())
}

/// Overrides Rhai's array functions, such as `sort`, that ignore errors from their callback or panic if it is not a
/// total order.
fn add_sorting(engine: &mut Engine) {
    for name in ["sort", "sort_by"] {
        engine.register_fn(name, |context: NativeCallContext<'_>, array: &mut Array, compare: FnPtr| -> Fallible<()> {
            for next in 1..array.len() {
                let mut low = 0;
                let mut high = next;
                while low < high {
                    let middle = (low + high) / 2;
                    let order = compare.call_within_context(&context, (array[middle].clone(), array[next].clone()))?;
                    if number(&order)? > 0.0 { high = middle } else { low = middle + 1 }
                }
                array[low..=next].rotate_right(1);
            }
            Ok(())
        });
    }
    for name in ["order", "order_by", "dedup"] {
        engine.register_fn(name, move |_: &mut Array, _: FnPtr| -> Fallible<()> {
            Err(format!("`{name}` with a function is not available: use `sort` or `filter`").into())
        });
    }
}

fn add_mathematics(engine: &mut Engine) {
    let whole: [Named<f64, f64>; 4] =
        [("floor", libm::floor), ("ceil", libm::ceil), ("round", libm::round), ("to_int", libm::trunc)];
    for (name, function) in whole {
        engine.register_fn(name, move |value: Dynamic| -> Fallible<i64> {
            let value = function(number(&value)?);
            if value.is_finite() { Ok(value as i64) } else { Err(format!("{name}() got {value}").into()) }
        });
    }
    let real: [Named<f64, f64>; 5] =
        [("sqrt", libm::sqrt), ("exp", libm::exp), ("ln", libm::log), ("sin", libm::sin), ("to_float", |value| value)];
    for (name, function) in real {
        engine.register_fn(name, move |value: Dynamic| number(&value).map(function));
    }
    engine.register_fn("pow", |base: Dynamic, exponent: Dynamic| -> Fallible<f64> {
        Ok(libm::pow(number(&base)?, number(&exponent)?))
    });
    engine.register_fn("clamp", |value: Dynamic, low: Dynamic, high: Dynamic| -> Fallible<Dynamic> {
        let own = number(&value)?;
        let least = number(&low)?;
        let most = number(&high)?;
        Ok(if own > most {
            high
        } else if own < least {
            low
        } else {
            value
        })
    });
}

/// Converts a script value that is an integer or a float to `f64`.
pub(crate) fn number(value: &Dynamic) -> Fallible<f64> {
    let number = value.as_float().or_else(|_| value.as_int().map(|whole| whole as f64));
    number.map_err(|found| format!("expected a number, found {found}").into())
}

/// Calls `with` with the running script's random number generator. Fails if this kind of script has none.
pub(crate) fn draw<T>(with: impl FnOnce(&mut RequestRng) -> T) -> Fallible<T> {
    let mut rng = DRAWS.get().ok_or("this kind of script has no random numbers")?;
    let value = with(&mut rng);
    DRAWS.set(Some(rng));
    Ok(value)
}

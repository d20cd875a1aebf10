//! Compiles and checks a script.

use std::collections::BTreeMap;
use std::sync::Arc;

use models::balance::Balance;
use models::outcome::Outcome;
use models::policy::Policy;
use models::rollout::Observed;
use models::scale::Scale;
use models::script::{Parameter, Program, Role, SavedState, Script, ScriptedAutoscaler, ScriptedRetry};
use rhai::{AST, ASTNode, Dynamic, Expr, ParseError, ParseErrorType, Position, Scope, Stmt};

use crate::engine::{DISABLED, ENGINE};
use crate::instance::{COMMON, Instance, STATE, constant};
use crate::{autoscaler, balancer, retry, verdict};

/// The most bytes of a script.
const BYTES_MAX: usize = 100_000;
/// The most characters of a line that a message quotes.
const QUOTED_MAX: usize = 100;

/// The functions that the interpreter evaluates itself.
const KEYWORD_FUNCTIONS: [&str; 6] = ["Fn", "call", "contains", "is_def_fn", "is_def_var", "type_of"];

/// The text of a script.
#[derive(Clone, Debug)]
pub struct Text {
    code: String,
    /// What messages call it.
    name: String,
    may_quote: bool,
}

impl Text {
    /// A script that is written in the scenario.
    pub fn inline(code: &str, role: Role) -> Text {
        let owner = match role {
            Role::Autoscaler => "autoscaler",
            Role::Balancer => "balancer",
            Role::Retry => "retry",
            _ => "check",
        };
        Text { code: code.to_owned(), name: format!("the {owner} script"), may_quote: true }
    }

    /// The script in `file`. Unless messages `may_quote` it, they give only its line.
    pub fn of_file(code: String, file: &str, may_quote: bool) -> Text {
        Text { code, name: file.to_owned(), may_quote }
    }

    /// A message about a position, with the text of its line.
    pub(crate) fn describe(&self, position: Position, message: &str) -> String {
        let Some(line) = position.line() else { return format!("{}: {message}", self.name) };
        let quoted = self.code.lines().nth(line - 1).map(str::trim).filter(|text| self.may_quote && !text.is_empty());
        let quoted = quoted.map(|text| format!(", in `{}`", text.chars().take(QUOTED_MAX).collect::<String>()));
        format!("{}, line {line}: {message}{}", self.name, quoted.unwrap_or_default())
    }

    /// The last line with code, which usually has the result.
    pub(crate) fn end(&self) -> Position {
        let has_code = |(_, line): &(usize, &str)| !line.trim().is_empty() && !line.trim().starts_with("//");
        let last = self.code.lines().enumerate().filter(has_code).last().map_or(0, |(index, _)| index);
        Position::new(u16::try_from(last + 1).unwrap_or(u16::MAX), 1)
    }

    pub(crate) fn parse(&self, scope: &Scope<'_>) -> Result<AST, ParseError> {
        ENGINE.with(|engine| engine.compile_with_scope(scope, &self.code))
    }
}

/// A script that has been checked.
#[derive(Debug)]
pub(crate) struct Checked {
    pub(crate) text: Text,
    pub(crate) params: BTreeMap<String, Parameter>,
    /// The inputs that it reads.
    pub(crate) used: Vec<String>,
    pub(crate) has_strings: bool,
}

/// Checks `script`, whose code is `text`.
///
/// # Errors
///
/// A syntax error or an unknown variable or function with its line, or a parameter or signal that the script does not use.
pub fn compile(script: &Script<'_>, text: Text) -> Result<Arc<dyn Program>, String> {
    if text.code.len() > BYTES_MAX {
        return Err(format!("{}: a script must have at most {BYTES_MAX} bytes", text.name));
    }
    let of_role: &[&str] = match script.role {
        Role::Autoscaler => &autoscaler::INPUTS,
        Role::Balancer => &balancer::INPUTS,
        Role::Retry => &retry::INPUTS,
        _ => &verdict::INPUTS,
    };
    let own: Vec<&str> = script.signals.iter().copied().chain(script.params.keys().map(String::as_str)).collect();
    let all = [of_role, &COMMON, &own].concat();
    if let Some((_, name)) = all.iter().enumerate().find(|(at, name)| all[..*at].contains(name)) {
        return Err(format!("`{name}` is already a variable of {}; give the parameter another name", text.name));
    }
    let parse_without = |missing: &str| {
        let mut scope = Scope::new();
        all.iter().filter(|name| **name != missing).for_each(|name| _ = scope.push_dynamic(*name, Dynamic::UNIT));
        text.parse(&scope)
    };
    let ast = parse_without("").map_err(|error| syntax_error(&text, &error, &all))?;
    check_functions(&text, &ast)?;
    // Variables are strict, so a script does not compile without one that it reads.
    let used: Vec<String> =
        all.iter().filter(|name| parse_without(name).is_err()).map(|name| name.to_string()).collect();
    if let Some(name) = own.iter().find(|name| !used.iter().any(|one| one == *name)) {
        return Err(format!("{} does not use `{name}`, so that setting would have no effect", text.name));
    }
    check_assignments(&text, &used)?;
    if script.role == Role::Retry {
        check_outcomes(&text)?;
    }
    let code = || text.code.lines().filter(|line| !line.trim_start().starts_with("//"));
    let has_strings = code().any(|line| line.contains(['"', '`']))
        || script.params.values().any(|parameter| constant(parameter).is_string());
    Ok(Arc::new(Compiled(Arc::new(Checked { text, params: script.params.clone(), used, has_strings }))))
}

/// Rejects a call of a function that does not exist, which would fail only once a run reaches it.
fn check_functions(text: &Text, ast: &AST) -> Result<(), String> {
    let mut known =
        ENGINE.with(|engine| engine.collect_fn_metadata(None, |one| Some(one.metadata.name.to_string()), true));
    known.extend(ast.iter_functions().map(|one| one.name.to_owned()).chain(KEYWORD_FUNCTIONS.map(str::to_owned)));
    let (mut calls, mut fields) = (Vec::new(), Vec::new());
    ast.walk(&mut |path: &[ASTNode<'_>]| {
        match path.last() {
            Some(
                ASTNode::Expr(Expr::FnCall(call, at) | Expr::MethodCall(call, at))
                | ASTNode::Stmt(Stmt::FnCall(call, at)),
            ) if call.name.starts_with(char::is_alphabetic) => calls.push((call.name.to_string(), *at)),
            // A field of a map can hold a function, which is then called as a method.
            Some(ASTNode::Expr(Expr::Map(map, _))) => fields.extend(map.0.iter().map(|(key, _)| key.name.to_string())),
            Some(ASTNode::Expr(Expr::Property(property, _))) => fields.push(property.2.to_string()),
            _ => {}
        }
        true
    });
    match calls.iter().find(|(name, _)| !known.contains(name) && !fields.contains(name)) {
        Some((name, at)) if text.may_quote => Err(text.describe(*at, &format!("unknown function `{name}`"))),
        Some((_, at)) => Err(text.describe(*at, "unknown function")),
        None => Ok(()),
    }
}

/// Rejects an assignment to an input or a parameter, which would not change the simulation.
fn check_assignments(text: &Text, used: &[String]) -> Result<(), String> {
    // They are declared on the script's first line, which keeps its line numbers.
    let constants: String =
        used.iter().filter(|name| *name != STATE).map(|name| format!("const {name} = 0; ")).collect();
    let mut scope = Scope::new();
    scope.push_dynamic(STATE, Dynamic::UNIT);
    let declared = Text { code: constants + &text.code, ..text.clone() };
    match declared.parse(&scope) {
        Err(error) if matches!(error.err_type(), ParseErrorType::AssignmentToConstant(_)) => {
            let message = "inputs and parameters are read-only; the decision is the script's last value, and `state` \
                           keeps values";
            Err(text.describe(error.position(), message))
        }
        _ => Ok(()),
    }
}

/// Rejects a comparison of `outcome` with a string that is no outcome.
fn check_outcomes(text: &Text) -> Result<(), String> {
    let known = Outcome::ALL.map(Outcome::label);
    for (line, code) in (1..=u16::MAX).zip(text.code.lines()) {
        for after in code.split("//").take(1).flat_map(|code| code.split("outcome").skip(1)) {
            let operand = ["==", "!="].iter().find_map(|operator| after.trim_start().strip_prefix(operator));
            let name = operand.and_then(|operand| operand.trim_start().strip_prefix('"')?.split('"').next());
            if name.is_some_and(|name| !known.contains(&name)) {
                return Err(
                    text.describe(Position::new(line, 1), &format!("unknown outcome (known: {})", known.join(", ")))
                );
            }
        }
    }
    Ok(())
}

fn syntax_error(text: &Text, error: &ParseError, variables: &[&str]) -> String {
    let mut message = match error.err_type() {
        _ if !text.may_quote => {
            "invalid script (details are hidden for files outside the scenario's folder)".to_owned()
        }
        ParseErrorType::VariableUndefined(name) => {
            format!("unknown variable `{name}` (known: {})", variables.join(", "))
        }
        other => lower_first(&other.to_string()),
    };
    let is_named = |(symbol, _): &&(&str, &str)| message.contains(&format!("'{symbol}'"));
    if let Some((symbol, instead)) = DISABLED.iter().find(is_named) {
        message = format!("`{symbol}` is not available: {instead}");
    }
    text.describe(error.position(), &message)
}

pub(crate) fn lower_first(text: &str) -> String {
    let mut letters = text.chars();
    letters.next().into_iter().flat_map(char::to_lowercase).chain(letters).collect()
}

struct Compiled(Arc<Checked>);

impl Program for Compiled {
    fn uses(&self, variable: &str) -> bool {
        self.0.used.iter().any(|name| name == variable)
    }

    fn autoscaler(&self, settings: &ScriptedAutoscaler) -> Box<dyn Scale> {
        Box::new(autoscaler::Scaling::new(Instance::new(&self.0), settings))
    }

    fn balancer(&self) -> Box<dyn Balance> {
        Box::new(balancer::Balancing::new(Instance::new(&self.0)))
    }

    fn retry(&self, settings: &ScriptedRetry) -> Box<dyn Policy> {
        Box::new(retry::Retrying::new(Instance::new(&self.0), settings))
    }

    fn verdict(&self, versions: &[Observed; 2], state: &mut SavedState) -> Option<bool> {
        verdict::judge(Instance::new(&self.0), versions, state)
    }
}

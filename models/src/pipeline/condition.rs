//! Job conditions (`if`): a subset of the GitHub Actions expression language.
//!
//! `success()` covers all ancestors of a job, not only those in `needs`, so a skipped job skips all its descendants. A
//! condition without a status function means `success() && (…)`. As in GitHub Actions, strings are compared
//! case-insensitively, and values of different types are compared as numbers.
//!
//! Not modelled: contexts other than `needs`, and functions that return strings.

use std::fmt;

use super::run::Conclusion;

/// The condition of a job.
#[derive(Clone, Debug, PartialEq)]
pub struct Condition(Expression);

#[derive(Clone, Debug, PartialEq)]
enum Expression {
    Value(Value),
    Status(Status),
    /// The result of the named job (`needs.<job>.result`). `None` stands for all needed jobs (`needs.*.result`).
    Result(Option<String>),
    Not(Box<Expression>),
    Binary(Operator, Box<[Expression; 2]>),
    Text(Search, Box<[Expression; 2]>),
}

#[derive(Clone, Debug, PartialEq)]
enum Value {
    Null,
    Bool(bool),
    Number(f64),
    Text(String),
    List(Vec<String>),
}

/// A status check function, such as `success()`.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Status {
    Success,
    Failure,
    Cancelled,
    Always,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Operator {
    Or,
    And,
    Equal,
    Unequal,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Search {
    Contains,
    StartsWith,
    EndsWith,
}

/// The binary operators by precedence, lowest first. Within a level, `<=` precedes `<` so that the longest match wins.
const OPERATORS: [&[(&str, Operator)]; 4] = [
    &[("||", Operator::Or)],
    &[("&&", Operator::And)],
    &[("==", Operator::Equal), ("!=", Operator::Unequal)],
    &[("<=", Operator::LessOrEqual), (">=", Operator::GreaterOrEqual), ("<", Operator::Less), (">", Operator::Greater)],
];

/// The maximum number of parentheses and negations in a condition, which limits its nesting depth.
const PARTS_MAX: usize = 200;

/// The context in which a condition is evaluated.
pub(super) struct EvalContext<'a> {
    /// The results of all the job's direct and indirect dependencies.
    pub(super) ancestors: &'a [Conclusion],
    /// The results of the jobs listed in `needs`.
    pub(super) needs: &'a [(&'a str, Conclusion)],
    /// Whether the run was cancelled.
    pub(super) cancelled: bool,
}

impl Condition {
    /// Parses a condition, with or without `${{ }}`.
    ///
    /// # Errors
    ///
    /// Returns a message if the syntax is invalid, or if a name or function is not supported.
    pub fn parse(text: &str) -> Result<Condition, String> {
        let text = text.trim();
        let inner = text.strip_prefix("${{").and_then(|rest| rest.strip_suffix("}}")).unwrap_or(text);
        if inner.matches(['(', '!']).count() > PARTS_MAX {
            return Err(format!("must have at most {PARTS_MAX} parentheses and negations"));
        }
        let mut parser = Parser { rest: inner.trim_start() };
        let expression = parser.binary(0).map_err(|error| error.to_string())?;
        if !parser.rest.is_empty() {
            return Err(format!("unexpected {:?} after the expression", parser.rest));
        }
        let is_default = !expression.any(&|part| matches!(part, Expression::Status(_)));
        let success = Expression::Status(Status::Success);
        Ok(Condition(match is_default {
            true => Expression::Binary(Operator::And, Box::new([success, expression])),
            false => expression,
        }))
    }

    /// Returns a job that the condition refers to but that is missing from `needs`.
    pub(super) fn undeclared_job(&self, needs: &[String]) -> Option<&str> {
        let mut found = None;
        self.0.walk(&mut |part| match part {
            Expression::Result(Some(job)) if !needs.iter().any(|need| is_same(need, job)) => found = Some(job.as_str()),
            _ => {}
        });
        found
    }

    pub(super) fn holds(&self, context: &EvalContext<'_>) -> bool {
        self.0.evaluate(context).is_true()
    }
}

impl Expression {
    fn walk<'a>(&'a self, visit: &mut dyn FnMut(&'a Expression)) {
        visit(self);
        match self {
            Expression::Not(inner) => inner.walk(visit),
            Expression::Binary(_, parts) | Expression::Text(_, parts) => {
                parts.iter().for_each(|part| part.walk(visit));
            }
            Expression::Value(_) | Expression::Status(_) | Expression::Result(_) => {}
        }
    }

    fn any(&self, predicate: &dyn Fn(&Expression) -> bool) -> bool {
        let mut found = false;
        self.walk(&mut |part| found |= predicate(part));
        found
    }

    fn evaluate(&self, context: &EvalContext<'_>) -> Value {
        match self {
            Expression::Value(value) => value.clone(),
            Expression::Status(status) => Value::Bool(status.holds(context)),
            Expression::Result(None) => {
                Value::List(context.needs.iter().map(|(_, result)| result.label().to_owned()).collect())
            }
            Expression::Result(Some(job)) => {
                let found = context.needs.iter().find(|(name, _)| is_same(name, job));
                found.map_or(Value::Null, |(_, result)| Value::Text(result.label().to_owned()))
            }
            Expression::Not(inner) => Value::Bool(!inner.evaluate(context).is_true()),
            Expression::Binary(operator, parts) => {
                let left = parts[0].evaluate(context);
                match (operator, left.is_true()) {
                    (Operator::Or, true) | (Operator::And, false) => left,
                    (Operator::Or | Operator::And, _) => parts[1].evaluate(context),
                    _ => Value::Bool(operator.compares(&left, &parts[1].evaluate(context))),
                }
            }
            Expression::Text(search, parts) => {
                let [haystack, needle] = [parts[0].evaluate(context), parts[1].evaluate(context)];
                Value::Bool(search.finds(&haystack, &needle))
            }
        }
    }
}

impl Status {
    fn holds(self, context: &EvalContext<'_>) -> bool {
        let cancelled = context.cancelled || context.ancestors.contains(&Conclusion::Cancelled);
        match self {
            Status::Success => {
                !context.cancelled && context.ancestors.iter().all(|result| *result == Conclusion::Success)
            }
            Status::Failure => !context.cancelled && context.ancestors.contains(&Conclusion::Failure),
            Status::Cancelled => cancelled,
            Status::Always => true,
        }
    }
}

impl Operator {
    fn compares(self, left: &Value, right: &Value) -> bool {
        let order = match (left, right) {
            (Value::Text(left), Value::Text(right)) => left.to_lowercase().partial_cmp(&right.to_lowercase()),
            _ => left.number().partial_cmp(&right.number()),
        };
        match self {
            Operator::Equal => order.is_some_and(|order| order.is_eq()),
            Operator::Unequal => !order.is_some_and(|order| order.is_eq()),
            Operator::Less => order.is_some_and(|order| order.is_lt()),
            Operator::LessOrEqual => order.is_some_and(|order| order.is_le()),
            Operator::Greater => order.is_some_and(|order| order.is_gt()),
            Operator::GreaterOrEqual => order.is_some_and(|order| order.is_ge()),
            Operator::Or | Operator::And => unreachable!("logical operators are handled separately"),
        }
    }
}

impl Search {
    fn finds(self, haystack: &Value, needle: &Value) -> bool {
        let needle = needle.text().to_lowercase();
        match (self, haystack) {
            (Search::Contains, Value::List(list)) => list.iter().any(|item| item.to_lowercase() == needle),
            (Search::Contains, haystack) => haystack.text().to_lowercase().contains(&needle),
            (Search::StartsWith, haystack) => haystack.text().to_lowercase().starts_with(&needle),
            (Search::EndsWith, haystack) => haystack.text().to_lowercase().ends_with(&needle),
        }
    }
}

impl Value {
    fn is_true(&self) -> bool {
        match self {
            Value::Null => false,
            Value::Bool(is) => *is,
            Value::Number(number) => *number != 0.0 && !number.is_nan(),
            Value::Text(text) => !text.is_empty(),
            Value::List(_) => true,
        }
    }

    fn number(&self) -> f64 {
        match self {
            Value::Null => 0.0,
            Value::Bool(is) => f64::from(*is),
            Value::Number(number) => *number,
            Value::Text(text) if text.trim().is_empty() => 0.0,
            Value::Text(text) => text.trim().parse().unwrap_or(f64::NAN),
            Value::List(_) => f64::NAN,
        }
    }

    fn text(&self) -> String {
        match self {
            Value::Null | Value::List(_) => String::new(),
            Value::Bool(is) => is.to_string(),
            Value::Number(number) => number.to_string(),
            Value::Text(text) => text.clone(),
        }
    }
}

/// Compares two job names case-insensitively.
fn is_same(job: &str, named: &str) -> bool {
    job.eq_ignore_ascii_case(named)
}

/// Why the text of a condition is invalid.
#[derive(Debug)]
enum SyntaxError {
    MissingToken { token: &'static str, before: Option<String> },
    MissingExpression { is_at_end: bool },
    UnterminatedString,
    UnknownFunction(String),
    UnknownName(String),
}

impl fmt::Display for SyntaxError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SyntaxError::MissingToken { token, before: None } => write!(f, "expected {token:?} at the end"),
            SyntaxError::MissingToken { token, before: Some(rest) } => write!(f, "expected {token:?} before {rest:?}"),
            SyntaxError::MissingExpression { is_at_end: true } => f.write_str("expected an expression at the end"),
            SyntaxError::MissingExpression { is_at_end: false } => f.write_str("expected an expression here"),
            SyntaxError::UnterminatedString => f.write_str("unterminated string"),
            SyntaxError::UnknownFunction(name) => {
                let known = "success, failure, cancelled, always, contains, startsWith, endsWith";
                write!(f, "unknown function {name}(); supported functions: {known}")
            }
            SyntaxError::UnknownName(name) => {
                write!(f, "unknown name {name:?}; use `needs.<job>.result` or `needs.*.result`")
            }
        }
    }
}

/// Reads an expression from left to right.
struct Parser<'a> {
    rest: &'a str,
}

impl Parser<'_> {
    fn consume(&mut self, token: &str) -> bool {
        let found = self.rest.strip_prefix(token);
        self.rest = found.unwrap_or(self.rest).trim_start();
        found.is_some()
    }

    fn expect(&mut self, token: &'static str) -> Result<(), SyntaxError> {
        match self.consume(token) {
            true => Ok(()),
            false if self.rest.is_empty() => Err(SyntaxError::MissingToken { token, before: None }),
            false => Err(SyntaxError::MissingToken { token, before: Some(self.rest.to_owned()) }),
        }
    }

    fn binary(&mut self, level: usize) -> Result<Expression, SyntaxError> {
        let Some(operators) = OPERATORS.get(level) else { return self.unary() };
        let mut left = self.binary(level + 1)?;
        while let Some((_, operator)) = operators.iter().find(|(token, _)| self.consume(token)) {
            left = Expression::Binary(*operator, Box::new([left, self.binary(level + 1)?]));
        }
        Ok(left)
    }

    fn unary(&mut self) -> Result<Expression, SyntaxError> {
        if self.consume("!") {
            return Ok(Expression::Not(Box::new(self.unary()?)));
        }
        if self.consume("(") {
            let inner = self.binary(0)?;
            return self.expect(")").map(|()| inner);
        }
        if let Some(rest) = self.rest.strip_prefix('\'') {
            return self.quoted(rest);
        }
        let is_part = |c: char| c.is_alphanumeric() || "_-.*+".contains(c);
        let end = self.rest.find(|c| !is_part(c)).unwrap_or(self.rest.len());
        let word = self.rest[..end].to_owned();
        if word.is_empty() {
            return Err(SyntaxError::MissingExpression { is_at_end: self.rest.is_empty() });
        }
        self.rest = self.rest[end..].trim_start();
        if self.consume("(") { self.function(&word) } else { named(&word) }
    }

    /// Parses a single-quoted string, in which `''` stands for one quote.
    fn quoted(&mut self, mut rest: &str) -> Result<Expression, SyntaxError> {
        let mut text = String::new();
        loop {
            let (part, after) = rest.split_once('\'').ok_or(SyntaxError::UnterminatedString)?;
            text.push_str(part);
            match after.strip_prefix('\'') {
                Some(more) => (text, rest) = (text + "'", more),
                None => {
                    self.rest = &self.rest[self.rest.len() - after.len()..];
                    self.rest = self.rest.trim_start();
                    return Ok(Expression::Value(Value::Text(text)));
                }
            }
        }
    }

    fn function(&mut self, name: &str) -> Result<Expression, SyntaxError> {
        let status = match name.to_lowercase().as_str() {
            "success" => Status::Success,
            "failure" => Status::Failure,
            "cancelled" => Status::Cancelled,
            "always" => Status::Always,
            other => {
                let search = match other {
                    "contains" => Search::Contains,
                    "startswith" => Search::StartsWith,
                    "endswith" => Search::EndsWith,
                    _ => return Err(SyntaxError::UnknownFunction(name.to_owned())),
                };
                let haystack = self.binary(0)?;
                self.expect(",")?;
                let needle = self.binary(0)?;
                return self.expect(")").map(|()| Expression::Text(search, Box::new([haystack, needle])));
            }
        };
        self.expect(")").map(|()| Expression::Status(status))
    }
}

/// Parses a literal or a reference to `needs`.
fn named(word: &str) -> Result<Expression, SyntaxError> {
    let value = match word {
        "true" => Value::Bool(true),
        "false" => Value::Bool(false),
        "null" => Value::Null,
        _ => match word.split('.').collect::<Vec<_>>()[..] {
            ["needs", "*", "result"] => return Ok(Expression::Result(None)),
            ["needs", job, "result"] => return Ok(Expression::Result(Some(job.to_owned()))),
            _ if word.parse::<f64>().is_ok() => Value::Number(word.parse().expect("the guard parsed the number")),
            _ => return Err(SyntaxError::UnknownName(word.to_owned())),
        },
    };
    Ok(Expression::Value(value))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn holds(text: &str, needs: &[(&str, Conclusion)]) -> bool {
        let ancestors: Vec<Conclusion> = needs.iter().map(|(_, result)| *result).collect();
        let condition = Condition::parse(text).unwrap_or_else(|error| panic!("{text}: {error}"));
        condition.holds(&EvalContext { ancestors: &ancestors, needs, cancelled: false })
    }

    #[test]
    fn condition_without_a_status_function_implies_success() {
        let needs = [("build", Conclusion::Success), ("test", Conclusion::Failure)];
        for (text, expected) in [
            ("true", false),
            ("needs.build.result == 'success'", false),
            ("always() && needs.build.result == 'SUCCESS'", true),
            ("!cancelled() && contains(needs.*.result, 'failure')", true),
            ("${{ failure() && !(needs.test.result != 'failure') }}", true),
            ("always() && (1 < 2) == true && '' == 0", true),
            ("always() && startsWith('it''s', 'IT''')", true),
            ("success() || failure() && false", false),
        ] {
            assert_eq!(holds(text, &needs), expected, "{text}");
        }
        assert!(holds("'yes'", &[("build", Conclusion::Success)]));
    }

    #[test]
    fn malformed_or_unsupported_conditions_are_rejected() {
        for (text, error) in [
            ("github.ref == 'refs/heads/main'", "unknown name \"github.ref\""),
            ("hashFiles('a')", "unknown function hashFiles()"),
            ("success(", "expected \")\" at the end"),
            ("success() failure()", "unexpected \"failure()\" after the expression"),
            ("always() &&", "expected an expression at the end"),
            ("'open", "unterminated string"),
        ] {
            let message = Condition::parse(text).unwrap_err();
            assert!(message.starts_with(error), "{text}: {message}");
        }
        assert!(Condition::parse(&format!("{}always()", "!".repeat(100_000))).is_err());
    }
}

//! Parses function calls and aggregations.

use super::Parser;
use crate::matcher::{self, Comparison, Matcher};
use crate::promql::aggregate::{self, Aggregation};
use crate::promql::expression::{Expression, Grouping, Kind};
use crate::promql::lex::Token;
use crate::promql::{ParseError, functions};

impl Parser<'_> {
    /// Parses an aggregation's arguments and its `by` or `without` clause, which can come before or after them.
    fn grouped<T>(&mut self, inner: impl Fn(&mut Self) -> Result<T, ParseError>) -> Result<(T, Grouping), ParseError> {
        let before = self.grouping()?;
        self.expect("(")?;
        let of = inner(self)?;
        self.expect(")")?;
        let grouping = if before.is_some() { before } else { self.grouping()? };
        Ok((of, grouping.unwrap_or(Grouping::By(Vec::new()))))
    }

    pub(super) fn aggregate(&mut self, aggregation: &'static Aggregation) -> Result<Expression, ParseError> {
        let ((number, of), grouping) = self.grouped(|parser| {
            let number = if aggregation.takes_number {
                let number = parser.argument(Kind::Scalar)?;
                parser.expect(",")?;
                number
            } else {
                Expression::Number(0.0)
            };
            Ok((number, parser.argument(Kind::Vector)?))
        })?;
        Ok(Expression::Aggregate { aggregation, number: Box::new(number), of: Box::new(of), grouping })
    }

    /// Parses `count_values` as a `count` that also groups by a new label, which holds the sample value.
    pub(super) fn count_values(&mut self) -> Result<Expression, ParseError> {
        let ((label, of), mut grouping) = self.grouped(|parser| {
            let label = parser.text()?;
            parser.expect(",")?;
            Ok((label, parser.argument(Kind::Vector)?))
        })?;
        if let Grouping::By(labels) = &mut grouping {
            labels.push(label.clone());
        }
        let aggregation = aggregate::find("count").expect("count is an aggregation");
        let of = Box::new(Expression::ValueToLabel { of: Box::new(of), label });
        Ok(Expression::Aggregate { aggregation, number: Box::new(Expression::Number(0.0)), of, grouping })
    }

    fn argument(&mut self, kind: Kind) -> Result<Expression, ParseError> {
        let at = self.at();
        let argument = self.expression(0)?;
        if argument.kind() != kind {
            let message = format!("expected {}, found {}", kind.name(), argument.kind().name());
            return Err(ParseError::new(at, message));
        }
        Ok(argument)
    }

    pub(super) fn call(&mut self, name: &str, at: usize) -> Result<Expression, ParseError> {
        self.expect("(")?;
        let call = match name {
            "absent" | "absent_over_time" => {
                let of = self.argument(if name == "absent" { Kind::Vector } else { Kind::Range })?;
                let labels = absent_labels(&of);
                Expression::Absent { of: Box::new(of), labels }
            }
            "label_replace" => {
                let of = Box::new(self.argument(Kind::Vector)?);
                let [label, to, from] = [self.next_text()?, self.next_text()?, self.next_text()?];
                self.expect(",")?;
                let at = self.at();
                match matcher::anchored(&self.text()?) {
                    Ok(pattern) => Expression::Replace { of, label, to, from, pattern },
                    // Defer the error for an invalid regex to evaluation, because Prometheus also loads such a rule and
                    // fails only then.
                    Err(error) => {
                        self.unsupported(at, error.to_string());
                        *of
                    }
                }
            }
            "label_join" => {
                let of = Box::new(self.argument(Kind::Vector)?);
                let [label, separator] = [self.next_text()?, self.next_text()?];
                let mut from = Vec::new();
                while *self.peek() == Token::Sign(",") {
                    from.push(self.next_text()?);
                }
                Expression::Join { of, label, separator, from }
            }
            _ => match functions::find(name) {
                Some(function) => {
                    Expression::Call { function, arguments: self.arguments(function.takes, function.optional)? }
                }
                None => self.unsupported_call(name, at)?,
            },
        };
        self.expect(")")?;
        Ok(call)
    }

    /// Checks the arguments of a function that is not implemented, and returns a dummy expression of its result type.
    fn unsupported_call(&mut self, name: &str, at: usize) -> Result<Expression, ParseError> {
        let unknown = || ParseError::new(at, format!("unknown function {name}"));
        let (takes, optional) = functions::unsupported(name).ok_or_else(unknown)?;
        self.unsupported(at, format!("function {name} is not supported"));
        self.arguments(takes, optional)?;
        while name.starts_with("sort_by_label") && *self.peek() == Token::Sign(",") {
            self.next_text()?;
        }
        Ok(if takes.is_empty() { Expression::Number(0.0) } else { Expression::Empty })
    }

    fn next_text(&mut self) -> Result<String, ParseError> {
        self.expect(",")?;
        self.text()
    }

    fn arguments(&mut self, takes: &[Kind], optional: usize) -> Result<Vec<Expression>, ParseError> {
        let mut arguments = Vec::new();
        for (number, kind) in takes.iter().enumerate() {
            if *self.peek() == Token::Sign(")") && number + optional >= takes.len() {
                break;
            }
            if number > 0 {
                self.expect(",")?;
            }
            arguments.push(self.argument(*kind)?);
        }
        Ok(arguments)
    }
}

/// The labels of the result of `absent`: those that its selector fixes with a single equality matcher.
fn absent_labels(of: &Expression) -> Vec<(String, String)> {
    let (Expression::Select(selector) | Expression::Range { of: selector, .. }) = of else { return Vec::new() };
    let is_alone =
        |wanted: &&Matcher| selector.matchers.iter().filter(|other| other.label == wanted.label).count() == 1;
    let matchers = selector.matchers.iter().filter(|matcher| matcher.label != "__name__").filter(is_alone);
    let fixed = matchers.filter(|matcher| matcher.comparison == Comparison::Equal);
    fixed.map(|matcher| (matcher.label.clone(), matcher.value.clone())).collect()
}

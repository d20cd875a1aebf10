//! A recursive descent parser for PromQL.
//!
//! Function names are not reserved: `sum` is a metric name unless a parenthesis follows. Types are checked during
//! parsing, as in Prometheus, so every parsed expression can be evaluated.

mod calls;

use super::binary::Operator;
use super::expression::{Expression, Grouping, Kind, Matching, Side};
use super::lex::{self, Token};
use super::{ParseError, Query, Selector, aggregate};
use crate::matcher::{Comparison, Matcher, re2};

/// The maximum number of subexpressions. It prevents stack overflow, and is far above any hand-written query.
const PARTS_MAX: usize = 200;

/// Parses any valid PromQL expression. If it uses features that gameday cannot evaluate, the returned query records the
/// first of them.
pub(super) fn parse(text: &str) -> Result<Query, ParseError> {
    let mut parser = Parser { tokens: lex::tokens(text)?, next: 0, parts: 0, unsupported: None };
    if let [(at, Token::Text(_)), _] = parser.tokens[..] {
        let unsupported = Some(ParseError::new(at, "the result must not be a string"));
        return Ok(Query { expression: Expression::Empty.into(), unsupported });
    }
    let expression = match parser.expression(0) {
        Err(error) if parser.parts > PARTS_MAX => {
            return Ok(Query { expression: Expression::Empty.into(), unsupported: Some(error) });
        }
        expression => expression?,
    };
    if *parser.peek() != Token::End {
        return Err(parser.unexpected("an operator or the end of the expression"));
    }
    if expression.kind() == Kind::Range {
        parser.unsupported(0, "the result must not be a range vector: use a function such as rate(metric[5m])");
    }
    Ok(Query { expression: expression.into(), unsupported: parser.unsupported })
}

struct Parser<'a> {
    tokens: Vec<(usize, Token<'a>)>,
    next: usize,
    /// The number of subexpressions parsed so far.
    parts: usize,
    unsupported: Option<ParseError>,
}

impl<'a> Parser<'a> {
    fn peek(&self) -> &Token<'a> {
        &self.tokens[self.next].1
    }

    fn at(&self) -> usize {
        self.tokens[self.next].0
    }

    /// Consumes the next token. At the end of the input it keeps returning `End`.
    fn take(&mut self) -> Token<'a> {
        let token = self.peek().clone();
        self.next = (self.next + 1).min(self.tokens.len() - 1);
        token
    }

    fn takes(&mut self, sign: &'static str) -> bool {
        let is_there = *self.peek() == Token::Sign(sign);
        if is_there {
            self.take();
        }
        is_there
    }

    fn is_name(&self, name: &str) -> bool {
        matches!(self.peek(), Token::Name(word) if word.eq_ignore_ascii_case(name))
    }

    fn takes_name(&mut self, name: &str) -> bool {
        let is_there = self.is_name(name);
        if is_there {
            self.take();
        }
        is_there
    }

    fn unexpected(&self, wanted: &str) -> ParseError {
        let found = match self.peek() {
            Token::Name(word) => format!("{word:?}"),
            Token::Number(value) => format!("the number {value}"),
            Token::Text(text) => format!("the string {text:?}"),
            Token::Sign(sign) => format!("{sign:?}"),
            Token::End => "the end of the expression".to_owned(),
        };
        ParseError::new(self.at(), format!("expected {wanted}, found {found}"))
    }

    /// Records a feature that is valid in Prometheus but that gameday cannot evaluate. Only the first is kept.
    fn unsupported(&mut self, at: usize, message: impl Into<String>) {
        self.unsupported.get_or_insert(ParseError::new(at, message));
    }

    fn expect(&mut self, sign: &'static str) -> Result<(), ParseError> {
        if self.takes(sign) { Ok(()) } else { Err(self.unexpected(&format!("{sign:?}"))) }
    }

    fn text(&mut self) -> Result<String, ParseError> {
        let parentheses = std::iter::from_fn(|| self.takes("(").then_some(())).count();
        let Token::Text(text) = self.peek().clone() else { return Err(self.unexpected("a string")) };
        self.take();
        (0..parentheses).try_for_each(|_| self.expect(")"))?;
        Ok(text)
    }

    /// Parses a duration, and returns it in milliseconds.
    fn duration(&mut self) -> Result<i64, ParseError> {
        let Token::Number(seconds) = *self.peek() else { return Err(self.unexpected("a duration such as 5m")) };
        if !(0.0..1e10).contains(&seconds) {
            return Err(self.unexpected("a duration of less than 300 years"));
        }
        self.take();
        Ok((seconds * 1e3 + 0.5) as i64)
    }

    fn length(&mut self) -> Result<i64, ParseError> {
        let at = self.at();
        match self.duration()? {
            0 => Err(ParseError::new(at, "the duration must be greater than 0")),
            length => Ok(length),
        }
    }

    /// Parses an expression whose binary operators all have a higher precedence than `above`.
    fn expression(&mut self, above: u8) -> Result<Expression, ParseError> {
        self.parts += 1;
        if self.parts > PARTS_MAX {
            return Err(ParseError::new(self.at(), format!("this expression has more than {PARTS_MAX} parts")));
        }
        let mut left = self.signed()?;
        loop {
            let at = self.at();
            let found = match self.peek() {
                Token::Sign(sign) => Operator::find(sign),
                Token::Name(word) => Operator::find(&word.to_ascii_lowercase()),
                _ => None,
            };
            let Some((precedence, operator)) = found.filter(|(precedence, _)| *precedence > above) else {
                return Ok(left);
            };
            self.take();
            let is_bool = self.takes_name("bool");
            let matching = self.matching(operator)?;
            // `^` is right-associative: 2 ^ 3 ^ 2 is 2 ^ 9.
            let right = self.expression(if operator == Operator::Power { precedence - 1 } else { precedence })?;
            left = binary(at, operator, [left, right], is_bool, matching)?;
        }
    }

    /// Parses an optional unary sign and its operand. `-2 ^ 2` is -4, and `-a * b` is `(-a) * b`.
    fn signed(&mut self) -> Result<Expression, ParseError> {
        let at = self.at();
        let is_negative = self.takes("-");
        if !is_negative && !self.takes("+") {
            return self.modified();
        }
        let (power, _) = Operator::find("^").expect("^ is an operator");
        let of = self.expression(power - 1)?;
        match of {
            of if of.kind() == Kind::Range => {
                Err(ParseError::new(at, "a unary operator cannot be applied to a range vector"))
            }
            Expression::Number(value) if is_negative => Ok(Expression::Number(-value)),
            of if is_negative => Ok(Expression::Negative(Box::new(of))),
            of => Ok(of),
        }
    }

    /// Parses a primary expression, followed by any range or subquery, `offset` and `@` modifiers.
    fn modified(&mut self) -> Result<Expression, ParseError> {
        let mut is_bare = *self.peek() != Token::Sign("(");
        let mut of = self.primary()?;
        loop {
            let at = self.at();
            if self.takes("[") {
                of = self.range(of, is_bare, at)?;
                is_bare = true;
            } else if self.takes_name("offset") {
                let sign = if self.takes("-") { -1 } else { 1 };
                let by = self.duration()? * sign;
                let message = "offset can only appear once, after a selector, a range or a subquery";
                let unset = modifiers(&mut of).filter(|(offset, _)| is_bare && **offset == 0);
                *unset.ok_or_else(|| ParseError::new(at, message))?.0 = by;
            } else if self.takes("@") {
                self.instant(at)?;
                let message = "@ can only appear once, after a selector, a range or a subquery";
                let unset = modifiers(&mut of).filter(|(_, is_pinned)| is_bare && !**is_pinned);
                *unset.ok_or_else(|| ParseError::new(at, message))?.1 = true;
            } else {
                return Ok(of);
            }
        }
    }

    /// Parses a range or a subquery after its opening bracket. `is_bare` is false if `of` is in parentheses.
    fn range(&mut self, of: Expression, is_bare: bool, at: usize) -> Result<Expression, ParseError> {
        let length = self.length()?;
        let range = if self.takes(":") {
            let step = if *self.peek() == Token::Sign("]") { None } else { Some(self.length()?) };
            if of.kind() != Kind::Vector {
                return Err(ParseError::new(
                    at,
                    format!("a subquery requires an instant vector, found {}", of.kind().name()),
                ));
            }
            Expression::Subquery { of: Box::new(of), length, step, offset: 0, is_pinned: false }
        } else {
            match of {
                Expression::Select(of) if is_bare && of.offset == 0 && !of.is_pinned => {
                    Expression::Range { of, length }
                }
                _ => {
                    let message = "a range can only follow a metric selector; use a subquery such as [5m:1m]";
                    return Err(ParseError::new(at, message));
                }
            }
        };
        self.expect("]")?;
        Ok(range)
    }

    /// Parses the time after `@`. In a rule, `start()` and `end()` both mean the evaluation time.
    fn instant(&mut self, at: usize) -> Result<(), ParseError> {
        if self.takes_name("start") || self.takes_name("end") {
            self.expect("(")?;
            return self.expect(")");
        }
        _ = self.takes("-") || self.takes("+");
        let Token::Number(_) = self.peek() else { return Err(self.unexpected("a timestamp, start() or end()")) };
        self.take();
        self.unsupported(at, "the @ modifier is not supported with a timestamp, because a run has no date");
        Ok(())
    }

    fn primary(&mut self) -> Result<Expression, ParseError> {
        let at = self.at();
        if self.takes("(") {
            let inner = self.expression(0)?;
            self.expect(")")?;
            return Ok(inner);
        }
        match self.peek().clone() {
            Token::Number(value) => {
                self.take();
                Ok(Expression::Number(value))
            }
            Token::Sign("{") => self.selector(None),
            Token::Name(word) if !["on", "ignoring", "bool", "group_left", "group_right"].contains(&word) => {
                self.take();
                let is_called = *self.peek() == Token::Sign("(");
                let is_grouped = ["by", "without"].iter().any(|name| self.is_name(name));
                let lower = word.to_ascii_lowercase();
                if matches!(&*lower, "inf" | "nan") {
                    return Ok(Expression::Number(if lower == "inf" { f64::INFINITY } else { f64::NAN }));
                }
                if is_called || is_grouped {
                    if lower == "count_values" {
                        return self.count_values();
                    }
                    let is_sampling = matches!(&*lower, "limitk" | "limit_ratio");
                    if is_sampling {
                        self.unsupported(at, format!("function {lower} is not supported"));
                    }
                    // Parse `limitk` and `limit_ratio` as `topk`, which has the same syntax.
                    if let Some(aggregation) = aggregate::find(if is_sampling { "topk" } else { &lower }) {
                        return self.aggregate(aggregation);
                    }
                }
                if is_called { self.call(word, at) } else { self.selector(Some(word)) }
            }
            _ => Err(self.unexpected("a metric, a function or a number")),
        }
    }

    fn selector(&mut self, metric: Option<&str>) -> Result<Expression, ParseError> {
        let at = self.at();
        let name = |metric: &str| {
            Matcher::new("__name__", Comparison::Equal, metric).expect("an equality matcher is always valid")
        };
        let mut matchers: Vec<Matcher> = metric.map(name).into_iter().collect();
        if self.takes("{") {
            while !self.takes("}") {
                let at = self.at();
                let is_quoted = matches!(self.peek(), Token::Text(_));
                let label = match self.take() {
                    Token::Name(label) if !label.contains(':') => label.to_owned(),
                    Token::Text(label) => label,
                    _ => return Err(ParseError::new(at, "expected a label, such as code=\"500\"")),
                };
                let comparison = Comparison::LIST.into_iter().find(|(sign, _)| *self.peek() == Token::Sign(sign));
                if let Some((_, comparison)) = comparison {
                    self.take();
                    let at = self.at();
                    let mut value = self.text()?;
                    if label == "__name__" && metric.is_some() {
                        return Err(ParseError::new(at, "the metric name must not be set twice"));
                    }
                    if matches!(comparison, Comparison::Like | Comparison::Unlike) && re2::has_unicode_class(&value) {
                        self.unsupported(at, "Unicode classes in regular expressions are not supported");
                        value = ".+".to_owned();
                    }
                    matchers.push(
                        Matcher::new(&label, comparison, &value).map_err(|message| ParseError::new(at, message))?,
                    );
                } else if is_quoted && metric.is_none() {
                    matchers.push(name(&label));
                } else {
                    return Err(self.unexpected("=, !=, =~ or !~"));
                }
                if *self.peek() != Token::Sign("}") {
                    self.expect(",")?;
                }
            }
        }
        if matchers.iter().all(|matcher| matcher.matches("")) {
            return Err(ParseError::new(
                at,
                "a selector must have a metric name or a matcher that does not match the empty string",
            ));
        }
        Ok(Expression::Select(Selector::new(matchers)))
    }

    /// Parses a parenthesised list of label names.
    fn labels(&mut self) -> Result<Vec<String>, ParseError> {
        let mut labels = Vec::new();
        self.expect("(")?;
        while !self.takes(")") {
            match self.peek().clone() {
                Token::Name(label) if !label.contains(':') => labels.push(label.to_owned()),
                Token::Text(label) => labels.push(label),
                _ => return Err(self.unexpected("a label")),
            }
            self.take();
            if *self.peek() != Token::Sign(")") {
                self.expect(",")?;
            }
        }
        Ok(labels)
    }

    fn grouping(&mut self) -> Result<Option<Grouping>, ParseError> {
        if self.takes_name("by") {
            self.labels().map(|labels| Some(Grouping::By(labels)))
        } else if self.takes_name("without") {
            self.labels().map(|labels| Some(Grouping::Without(labels)))
        } else {
            Ok(None)
        }
    }

    /// Parses an optional vector matching clause, such as `on (job) group_left (team)`.
    fn matching(&mut self, operator: Operator) -> Result<Option<Matching>, ParseError> {
        let labels = if self.takes_name("on") {
            Grouping::By(self.labels()?)
        } else if self.takes_name("ignoring") {
            Grouping::Without(self.labels()?)
        } else {
            return Ok(None);
        };
        let at = self.at();
        let side = if self.takes_name("group_left") {
            Side::Left
        } else if self.takes_name("group_right") {
            Side::Right
        } else {
            return Ok(Some(Matching { labels, many: None }));
        };
        if operator.is_set_operator() {
            return Err(ParseError::new(at, "group_left and group_right cannot be used with and, or and unless"));
        }
        let included = if *self.peek() == Token::Sign("(") { self.labels()? } else { Vec::new() };
        if let Grouping::By(labels) = &labels
            && let Some(label) = included.iter().find(|label| labels.contains(label))
        {
            return Err(ParseError::new(
                at,
                format!("label {label} must not appear in both the on and the group clause"),
            ));
        }
        Ok(Some(Matching { labels, many: Some((side, included)) }))
    }
}

/// The offset of a selector, range or subquery, and whether it has an `@` modifier.
fn modifiers(of: &mut Expression) -> Option<(&mut i64, &mut bool)> {
    match of {
        Expression::Select(Selector { offset, is_pinned, .. })
        | Expression::Range { of: Selector { offset, is_pinned, .. }, .. }
        | Expression::Subquery { offset, is_pinned, .. } => Some((offset, is_pinned)),
        _ => None,
    }
}

fn binary(
    at: usize,
    operator: Operator,
    sides: [Expression; 2],
    is_bool: bool,
    matching: Option<Matching>,
) -> Result<Expression, ParseError> {
    let kinds = sides.each_ref().map(Expression::kind);
    let are_vectors = kinds == [Kind::Vector; 2];
    if kinds.contains(&Kind::Range) {
        return Err(ParseError::new(
            at,
            "a binary operator cannot be applied to a range vector: use a function such as rate(metric[5m])",
        ));
    }
    if operator.is_set_operator() && !are_vectors {
        return Err(ParseError::new(at, "and, or and unless require an instant vector on both sides"));
    }
    if matching.is_some() && !are_vectors {
        return Err(ParseError::new(at, "on and ignoring require an instant vector on both sides"));
    }
    if is_bool && !operator.is_comparison() {
        return Err(ParseError::new(at, "bool can only be used with comparison operators"));
    }
    if operator.is_comparison() && kinds == [Kind::Scalar; 2] && !is_bool {
        return Err(ParseError::new(at, "a comparison between scalars requires bool, as in 1 > bool 0"));
    }
    let matching = matching.unwrap_or(Matching { labels: Grouping::Without(Vec::new()), many: None });
    Ok(Expression::Binary { operator, sides: Box::new(sides), is_bool, matching })
}

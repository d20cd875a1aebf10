//! Constraints on the parameter values (factors) that a study may combine, such as `replicas <= 3 * workers`.
//!
//! A constraint has exactly one comparison. Names refer to factors, quantities include their units, and `+ - * /` must
//! be surrounded by spaces. Strategies can be compared with `==` and `!=`.

use super::quantity::magnitude;
use super::varied_parameters::{Factor, Level, UnknownFactor, find};

/// A parsed constraint.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Constraint {
    left: Sum,
    /// One of [`SIGNS`].
    sign: &'static str,
    right: Sum,
}

/// The comparison operators. Two-character operators come first, so that `<=` is not read as `<`.
const SIGNS: [&str; 6] = ["<=", ">=", "==", "!=", "<", ">"];

/// An arithmetic expression, as a list of (sign, product) pairs that are added up. Each product is a list of (operator,
/// term) pairs, where the operator is `*` or `/`.
#[derive(Clone, Debug, PartialEq)]
struct Sum(Vec<(f64, Vec<(char, Term)>)>);

#[derive(Clone, Debug, PartialEq)]
enum Term {
    Factor(usize),
    Number(f64),
    Word(String),
}

/// Why a constraint cannot be parsed or evaluated.
#[derive(Debug, PartialEq, thiserror::Error)]
pub(super) enum ConstraintError {
    #[error("constraint `{text}` needs a comparison, such as `replicas <= 3 * workers`")]
    NoComparison { text: String },
    #[error("constraint `{text}` must refer to a factor (known: {})", .known.join(", "))]
    NoFactor { text: String, known: Vec<String> },
    #[error("expected an operator before `{word}`")]
    MissingOperator { word: String },
    #[error("an operator or comparison is missing an operand")]
    MissingOperand,
    #[error("`{word}` is not a number or a quantity")]
    NonNumericWord { word: String },
    #[error("`{label}` is not a number")]
    NonNumericLevel { label: String },
    #[error(transparent)]
    UnknownFactor(UnknownFactor),
}

impl Constraint {
    /// Reads a constraint on `factors`.
    pub(super) fn parse(text: &str, factors: &[Factor]) -> Result<Constraint, ConstraintError> {
        let Some((at, sign)) = SIGNS.into_iter().find_map(|sign| Some((text.find(sign)?, sign))) else {
            return Err(ConstraintError::NoComparison { text: text.to_owned() });
        };
        let side = |side: &str| Sum::parse(side, factors);
        let constraint = Constraint { left: side(&text[..at])?, sign, right: side(&text[at + sign.len()..])? };
        if !constraint.names_a_factor() {
            let known = factors.iter().map(|factor| factor.name.clone()).collect();
            return Err(ConstraintError::NoFactor { text: text.to_owned(), known });
        }
        Ok(constraint)
    }

    fn names_a_factor(&self) -> bool {
        let terms = [&self.left, &self.right].into_iter().flat_map(|sum| &sum.0).flat_map(|(_, product)| product);
        terms.into_iter().any(|(_, term)| matches!(term, Term::Factor(_)))
    }

    /// Whether the constraint holds at `point`. Fails if a non-numeric value is used as a number.
    pub(super) fn holds(&self, point: &[Level]) -> Result<bool, ConstraintError> {
        if let (Some(left), Some(right)) = (self.left.word(point), self.right.word(point)) {
            match self.sign {
                "==" => return Ok(left == right),
                "!=" => return Ok(left != right),
                _ => {}
            }
        }
        let left = self.left.amount(point)?;
        let right = self.right.amount(point)?;
        // Compare with a tolerance, so that 3 * 0.1 equals 0.3.
        let close = (left - right).abs() <= 1e-9 * left.abs().max(right.abs());
        Ok(match self.sign {
            "<" => left < right && !close,
            "<=" => left <= right || close,
            ">" => left > right && !close,
            ">=" => left >= right || close,
            "==" => close,
            _ => !close,
        })
    }
}

impl Sum {
    fn parse(text: &str, factors: &[Factor]) -> Result<Sum, ConstraintError> {
        let mut sum = vec![(1.0, Vec::new())];
        let mut operation = Some('*');
        for word in text.split_whitespace() {
            let product = &mut sum.last_mut().expect("the sum starts with one product").1;
            match (word, operation) {
                ("+" | "-", None) => {
                    sum.push((if word == "+" { 1.0 } else { -1.0 }, Vec::new()));
                    operation = Some('*');
                }
                ("*" | "/", None) => operation = word.chars().next(),
                (word, Some(before)) => {
                    product.push((before, Term::parse(word, factors)?));
                    operation = None;
                }
                (word, None) => return Err(ConstraintError::MissingOperator { word: word.to_owned() }),
            }
        }
        match operation {
            None => Ok(Sum(sum)),
            Some(_) => Err(ConstraintError::MissingOperand),
        }
    }

    fn amount(&self, point: &[Level]) -> Result<f64, ConstraintError> {
        let mut sum = 0.0;
        for (sign, product) in &self.0 {
            let mut amount = *sign;
            for (operation, term) in product {
                let value = term.amount(point)?;
                amount = if *operation == '*' { amount * value } else { amount / value };
            }
            sum += amount;
        }
        Ok(sum)
    }

    /// The expression's text, if it is a single word or a factor with a non-numeric value.
    fn word<'a>(&'a self, point: &'a [Level]) -> Option<&'a str> {
        match &self.0[..] {
            [(_, product)] => match &product[..] {
                [(_, Term::Word(word))] => Some(word),
                [(_, Term::Factor(index))] if point[*index].magnitude().is_none() => Some(&point[*index].label),
                _ => None,
            },
            _ => None,
        }
    }
}

impl Term {
    fn parse(word: &str, factors: &[Factor]) -> Result<Term, ConstraintError> {
        if let Some(number) = magnitude(word) {
            return Ok(Term::Number(number));
        }
        match find(factors, word) {
            Ok(index) => Ok(Term::Factor(index)),
            // The word is not a factor's name, so look it up among the factors' values, such as strategy names.
            Err(unknown) => {
                let settings = factors.iter().filter_map(Factor::grid).flatten();
                settings
                    .into_iter()
                    .find(|level| level.label == word)
                    .map(|_| Term::Word(word.to_owned()))
                    .ok_or(ConstraintError::UnknownFactor(unknown))
            }
        }
    }

    fn amount(&self, point: &[Level]) -> Result<f64, ConstraintError> {
        match self {
            Term::Number(number) => Ok(*number),
            Term::Factor(index) => point[*index]
                .magnitude()
                .ok_or_else(|| ConstraintError::NonNumericLevel { label: point[*index].label.clone() }),
            Term::Word(word) => Err(ConstraintError::NonNumericWord { word: word.clone() }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn constraints_evaluate_arithmetic_and_compare_names() {
        let factors: Vec<Factor> = ["replicas=1..9:3", "timeout=100ms,1s", "balancer=Random,RoundRobin"]
            .iter()
            .map(|text| Factor::parse(text).unwrap())
            .collect();
        let point: Vec<Level> = factors.iter().map(|factor| factor.at(0.99)).collect();
        let holds = |text: &str| Constraint::parse(text, &factors).and_then(|constraint| constraint.holds(&point));
        assert_eq!(holds("replicas <= 9"), Ok(true));
        assert_eq!(holds("replicas<9"), Ok(false));
        assert_eq!(holds("2 * replicas + 1 == 19"), Ok(true));
        assert_eq!(holds("timeout / 4 > 250ms"), Ok(false));
        assert_eq!(holds("timeout / 4 >= 250ms"), Ok(true));
        assert_eq!(holds("balancer == RoundRobin"), Ok(true));
        assert_eq!(holds("balancer != RoundRobin"), Ok(false));
        for (text, why) in [
            ("replicas", "needs a comparison"),
            ("1 < 2", "must refer to a factor"),
            ("replica < 2", "did you mean `replicas`"),
            ("replicas < ", "missing"),
            ("replicas 2 < 3", "operator"),
            ("balancer < 3", "not a number"),
        ] {
            let message = holds(text).unwrap_err().to_string();
            assert!(message.contains(why), "{text}: {message}");
        }
    }
}

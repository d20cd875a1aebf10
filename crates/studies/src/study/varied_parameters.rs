//! Factors: the parameters that a study varies, and their values.

use gameday_loader::text::{Outline, did_you_mean};
use ron::value::RawValue;
use serde::{Deserialize, Serialize};
use sim_core::study;

use super::quantity::{Range, RangeError, magnitude};

/// A parameter that a study varies.
#[derive(Clone, Debug, PartialEq)]
pub struct Factor {
    /// The display name: the shortest suffix of the path that no other factor has.
    pub name: String,
    /// The path of the setting, or an arbitrary name if each level sets several settings.
    pub path: String,
    pub(crate) domain: Domain,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Domain {
    Levels(Vec<Level>),
    Range(Range),
}

/// One value of a factor.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Level {
    /// The display name of the value.
    pub label: String,
    /// The overrides that apply this value, in the form that `--set` takes.
    pub settings: Vec<String>,
}

impl Level {
    fn new(path: &str, value: &str) -> Level {
        let label = value.trim().trim_matches('"');
        let label = label.strip_suffix("()").unwrap_or(label);
        Level { label: label.to_owned(), settings: vec![format!("{path}={}", value.trim())] }
    }

    /// Parses this level's label as a quantity, and returns its value in the base unit (seconds, per second, bytes or
    /// cores). Returns `None` if the label is not a quantity.
    pub fn magnitude(&self) -> Option<f64> {
        magnitude(&self.label)
    }

    pub(super) fn data(&self) -> study::Level {
        study::Level { label: self.label.clone(), magnitude: self.magnitude() }
    }
}

/// Why the definition of a factor is invalid.
#[derive(Debug, thiserror::Error)]
pub(super) enum FactorError {
    #[error("{message}")]
    Syntax { message: String },
    #[error(transparent)]
    Range(#[from] RangeError),
    #[error("`{label}` must be a list of overrides: [\"path=value\"]")]
    InvalidOverrides { label: String },
    #[error("a factor must be a list, a range in quotes, or a map")]
    WrongType,
    #[error("a factor must have at least one value")]
    Empty,
    #[error("invalid parameter `{argument}`: write path=a,b,c or path=1..5:3")]
    InvalidArgument { argument: String },
    #[error("duplicate value `{label}`")]
    Duplicate { label: String },
}

/// A name that matches no factor.
#[derive(Debug, PartialEq, thiserror::Error)]
#[error("unknown factor `{name}`: {help}")]
pub(super) struct UnknownFactor {
    name: String,
    help: String,
}

impl Factor {
    /// Parses a factor from a study file.
    pub(super) fn read(path: &str, text: &RawValue) -> Result<Factor, FactorError> {
        let text = text.get_ron().trim();
        let outline = Outline::parse(text).map_err(|error| FactorError::Syntax { message: error.message })?;
        let level = |(label, value): (Option<String>, &str)| {
            let Some(label) = label else { return Ok(Level::new(path, value)) };
            let settings = ron::from_str::<Vec<String>>(value);
            let settings = settings.map_err(|_| FactorError::InvalidOverrides { label: label.clone() })?;
            Ok(Level { label, settings })
        };
        let domain = match outline.parts() {
            Some(parts) => Domain::Levels(parts.into_iter().map(level).collect::<Result<_, FactorError>>()?),
            None => {
                let range = ron::from_str::<String>(text);
                let range = range.map_err(|_| FactorError::WrongType)?;
                Domain::Range(Range::parse(&range)?)
            }
        };
        Factor::new(path, domain)
    }

    /// Parses a factor from the command line: `path=a,b,c` or `path=1..5:3`.
    ///
    /// # Errors
    ///
    /// A message that explains why the argument is invalid.
    pub fn parse(argument: &str) -> Result<Factor, String> {
        Factor::from_argument(argument).map_err(|error| error.to_string())
    }

    fn from_argument(argument: &str) -> Result<Factor, FactorError> {
        let (path, values) =
            argument.split_once('=').ok_or_else(|| FactorError::InvalidArgument { argument: argument.to_owned() })?;
        let path = path.trim();
        let values = values.trim();
        if path.is_empty() || values.is_empty() {
            return Err(FactorError::InvalidArgument { argument: argument.to_owned() });
        }
        let pieces = split_outside(values, ',');
        let domain = match pieces[..] {
            [range] if range.contains("..") => Domain::Range(Range::parse(range.trim().trim_matches('"'))?),
            _ => Domain::Levels(pieces.into_iter().map(|value| Level::new(path, value)).collect()),
        };
        Factor::new(path, domain)
    }

    fn new(path: &str, domain: Domain) -> Result<Factor, FactorError> {
        if let Domain::Levels(levels) = &domain {
            if levels.is_empty() {
                return Err(FactorError::Empty);
            }
            if let Some((_, level)) = levels.iter().enumerate().find(|(at, level)| levels[..*at].contains(level)) {
                return Err(FactorError::Duplicate { label: level.label.clone() });
            }
        }
        Ok(Factor { name: path.to_owned(), path: path.to_owned(), domain })
    }

    /// Lists all values that this factor takes, or returns `None` if it is a range with no fixed steps.
    pub(super) fn grid(&self) -> Option<Vec<Level>> {
        match &self.domain {
            Domain::Levels(levels) => Some(levels.clone()),
            Domain::Range(range) => {
                Some(range.grid()?.into_iter().map(|quantity| Level::new(&self.path, &quantity)).collect())
            }
        }
    }

    /// Returns the value that lies the fraction `share`, in [0, 1), of the way through this factor's list or range.
    pub(super) fn at(&self, share: f64) -> Level {
        match (self.grid(), &self.domain) {
            (Some(levels), _) => levels[((share * levels.len() as f64) as usize).min(levels.len() - 1)].clone(),
            (None, Domain::Range(range)) => Level::new(&self.path, &range.at(share)),
            (None, Domain::Levels(_)) => unreachable!("a list of levels always has a grid"),
        }
    }

    /// Whether all of the factor's levels are numeric.
    pub(super) fn is_numeric(&self) -> bool {
        match &self.domain {
            Domain::Levels(levels) => levels.iter().all(|level| level.magnitude().is_some()),
            Domain::Range(_) => true,
        }
    }
}

/// Names each factor with the shortest unique suffix of its path.
pub(super) fn name(factors: &mut [Factor]) {
    let parts = |factor: &Factor| split_outside(&factor.path, '.').into_iter().map(str::to_owned).collect();
    let paths: Vec<Vec<String>> = factors.iter().map(parts).collect();
    let end = |path: &[String], length: usize| path[path.len().saturating_sub(length)..].join(".");
    for (index, factor) in factors.iter_mut().enumerate() {
        let path = &paths[index];
        let alone = |length: &usize| {
            paths.iter().enumerate().all(|(other, its)| other == index || end(its, *length) != end(path, *length))
        };
        factor.name = end(path, (1..=path.len()).find(alone).unwrap_or(path.len()));
    }
}

/// The index of the factor whose name or path is `name`.
pub(super) fn find(factors: &[Factor], name: &str) -> Result<usize, UnknownFactor> {
    let found = factors.iter().position(|factor| factor.name == name || factor.path == name);
    found.ok_or_else(|| {
        let known = factors.iter().map(|factor| factor.name.as_str());
        UnknownFactor { name: name.to_owned(), help: did_you_mean(name, known) }
    })
}

/// `text` cut at each `separator` that is not within quotes or brackets.
pub fn split_outside(text: &str, separator: char) -> Vec<&str> {
    let mut pieces = Vec::new();
    let mut begin = 0;
    let mut depth = 0_i32;
    for (at, c) in gameday_loader::text::outside_quotes(text) {
        match c {
            '(' | '[' | '{' => depth += 1,
            ')' | ']' | '}' => depth -= 1,
            c if c == separator && depth <= 0 => {
                pieces.push(&text[begin..at]);
                begin = at + c.len_utf8();
            }
            _ => {}
        }
    }
    pieces.push(&text[begin..]);
    pieces
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_factor_is_parsed_from_a_list_or_a_range() {
        let factor = Factor::parse("services.web.balancer=RoundRobin,PowerOfChoices(choices: 2, seed: 1)").unwrap();
        let labels: Vec<_> = factor.grid().unwrap().into_iter().map(|level| level.label).collect();
        assert_eq!(labels, ["RoundRobin", "PowerOfChoices(choices: 2, seed: 1)"]);
        let factor = Factor::parse("workloads.web.rate=1000/s..3000/s:3").unwrap();
        assert_eq!(factor.at(0.99).settings, ["workloads.web.rate=3000/s"]);
        assert!(factor.is_numeric());
        for bad in ["x", "x=", "=3", "x=1,1"] {
            assert!(Factor::parse(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn factors_are_named_by_their_shortest_unique_suffix() {
        let paths = ["services.shop.replicas=1", "services.stock.replicas=1", "workloads.crowd.rate=1/s"];
        let mut factors: Vec<Factor> = paths.iter().map(|path| Factor::parse(path).unwrap()).collect();
        name(&mut factors);
        let names: Vec<_> = factors.iter().map(|factor| factor.name.as_str()).collect();
        assert_eq!(names, ["shop.replicas", "stock.replicas", "rate"]);
        assert_eq!(find(&factors, "rate"), Ok(2));
        assert!(find(&factors, "rat").unwrap_err().to_string().contains("did you mean `rate`"));
    }
}

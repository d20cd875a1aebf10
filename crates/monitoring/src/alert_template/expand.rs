//! Expands a parsed template for one alert. The functions return `None` if the template uses an unsupported feature.

use std::collections::BTreeMap;

use regex_lite::Regex;

use super::numbers::{duration, general, humanize};
use super::parse::{Block, Node, Operand, Pipeline};
use crate::matcher::{self, re2};
use crate::promql::format_number;

/// Limits the loop iterations of one expansion, and the length of any text in it.
const SIZE_MAX: usize = 1 << 16;

static NO_LABELS: BTreeMap<String, String> = BTreeMap::new();

#[derive(Clone, PartialEq, PartialOrd)]
enum Value<'a> {
    Text(String),
    Number(f64),
    Bool(bool),
    Labels(&'a BTreeMap<String, String>),
    /// The template's root context (`.` in Go templates), with the fields `Labels` and `Value`.
    Alert,
}

impl Value<'_> {
    fn is_true(&self) -> bool {
        match self {
            Value::Text(text) => !text.is_empty(),
            Value::Number(value) => *value != 0.0,
            Value::Bool(value) => *value,
            Value::Labels(labels) => !labels.is_empty(),
            Value::Alert => true,
        }
    }

    fn text(&self) -> Option<String> {
        Some(match self {
            Value::Text(text) => text.clone(),
            Value::Number(value) => general(*value, None),
            Value::Bool(value) => value.to_string(),
            Value::Labels(labels) => {
                let pairs: Vec<_> = labels.iter().map(|(label, value)| format!("{label}:{value}")).collect();
                format!("map[{}]", pairs.join(" "))
            }
            Value::Alert => return None,
        })
    }

    /// Converts the value to a number. Strings are parsed, as Prometheus' template functions do.
    fn number(&self) -> Option<f64> {
        if let Value::Number(value) = self { Some(*value) } else { self.text()?.parse().ok() }
    }
}

pub(super) fn expand(nodes: &[Node], labels: &BTreeMap<String, String>, value: f64) -> Option<String> {
    let mut expansion = Expansion { labels, value, variables: Vec::new(), iterations: 0, text: String::new() };
    expansion.nodes(nodes, &Value::Alert)?;
    Some(expansion.text)
}

struct Expansion<'a> {
    labels: &'a BTreeMap<String, String>,
    value: f64,
    /// The variables that the template has declared, innermost last.
    variables: Vec<(&'a str, Value<'a>)>,
    iterations: usize,
    text: String,
}

impl<'a> Expansion<'a> {
    fn nodes(&mut self, nodes: &'a [Node], dot: &Value<'a>) -> Option<()> {
        for node in nodes {
            match node {
                Node::Text(text) => self.text.push_str(text),
                Node::Action(pipeline) => {
                    let value = self.pipeline(pipeline, dot)?;
                    if pipeline.variables.is_empty() {
                        self.text.push_str(&value.text()?);
                    }
                }
                Node::Block { kind, pipeline, body, otherwise } => {
                    let scope = self.variables.len();
                    match (kind, self.pipeline(pipeline, dot)?) {
                        (_, value) if !value.is_true() => self.nodes(otherwise, dot)?,
                        (Block::If, _) => self.nodes(body, dot)?,
                        (Block::With, value) => self.nodes(body, &value)?,
                        (Block::Range, Value::Labels(labels)) => self.range(labels, &pipeline.variables, body)?,
                        (Block::Range, _) => return None,
                    }
                    self.variables.truncate(scope);
                }
                Node::Unsupported => return None,
            }
            if self.text.len() > SIZE_MAX {
                return None;
            }
        }
        (self.iterations + self.text.len() <= SIZE_MAX).then_some(())
    }

    fn range(&mut self, labels: &BTreeMap<String, String>, variables: &'a [String], body: &'a [Node]) -> Option<()> {
        for (label, value) in labels {
            self.iterations += 1;
            let values = [value, label].map(|text| Value::Text(text.clone()));
            self.variables.extend(variables.iter().rev().map(String::as_str).zip(values));
            self.nodes(body, &Value::Text(value.clone()))?;
        }
        Some(())
    }

    fn pipeline(&mut self, pipeline: &'a Pipeline, dot: &Value<'a>) -> Option<Value<'a>> {
        let mut piped = None;
        for command in &pipeline.commands {
            piped = Some(match &command[..] {
                [Operand::Function(name), operands @ ..] => {
                    let mut arguments = Vec::new();
                    let mut bytes = 0;
                    for operand in operands {
                        let argument = self.operand(operand, dot)?;
                        bytes += if let Value::Text(text) = &argument { text.len() } else { 0 };
                        arguments.push((bytes <= 100 * SIZE_MAX).then_some(argument)?);
                    }
                    arguments.extend(piped);
                    call(name, &arguments)?
                }
                [only] if piped.is_none() => self.operand(only, dot)?,
                _ => return None,
            });
        }
        let value = piped?;
        for name in &pipeline.variables {
            match self.variables.iter_mut().rfind(|(known, _)| pipeline.assigns && *known == name.as_str()) {
                Some((_, old)) => *old = value.clone(),
                None => self.variables.push((name, value.clone())),
            }
        }
        Some(value)
    }

    fn operand(&mut self, operand: &'a Operand, dot: &Value<'a>) -> Option<Value<'a>> {
        let (value, fields) = match operand {
            Operand::Text(text) => return Some(Value::Text(text.clone())),
            Operand::Number(value) => return Some(Value::Number(*value)),
            Operand::Bool(value) => return Some(Value::Bool(*value)),
            Operand::Function(name) => return call(name, &[]),
            Operand::Variable(name, fields) if name.is_empty() => (dot.clone(), fields),
            Operand::Variable(name, fields) => (self.variable(name)?, fields),
            Operand::Group(pipeline, fields) => (self.pipeline(pipeline, dot)?, fields),
        };
        fields.iter().try_fold(value, |value, field| self.field(&value, field))
    }

    fn variable(&self, name: &str) -> Option<Value<'a>> {
        match (self.variables.iter().rfind(|(known, _)| *known == name), name) {
            (Some((_, value)), _) => Some(value.clone()),
            (None, "$") => Some(Value::Alert),
            (None, _) => self.field(&Value::Alert, &capitalised(&name[1..])),
        }
    }

    fn field(&self, of: &Value<'a>, field: &str) -> Option<Value<'a>> {
        Some(match (of, field) {
            (Value::Labels(labels), _) => Value::Text(labels.get(field).cloned().unwrap_or_default()),
            (Value::Alert, "Labels") => Value::Labels(self.labels),
            (Value::Alert, "Value") => Value::Number(self.value),
            (Value::Alert, "ExternalLabels") => Value::Labels(&NO_LABELS),
            (Value::Alert, "ExternalURL") => Value::Text(String::new()),
            _ => return None,
        })
    }
}

fn call<'a>(function: &str, arguments: &[Value<'a>]) -> Option<Value<'a>> {
    Some(match (function, arguments) {
        ("and", [.., last]) => arguments.iter().find(|argument| !argument.is_true()).unwrap_or(last).clone(),
        ("or", [.., last]) => arguments.iter().find(|argument| argument.is_true()).unwrap_or(last).clone(),
        ("not", [value]) => Value::Bool(!value.is_true()),
        ("eq", [left, others @ ..]) => Value::Bool(others.contains(left)),
        ("ne", [left, right]) => Value::Bool(left != right),
        ("lt", [left, right]) => Value::Bool(left < right),
        ("le", [left, right]) => Value::Bool(left <= right),
        ("gt", [left, right]) => Value::Bool(left > right),
        ("ge", [left, right]) => Value::Bool(left >= right),
        ("len", [Value::Text(text)]) => Value::Number(text.len() as f64),
        ("len", [Value::Labels(labels)]) => Value::Number(labels.len() as f64),
        ("match", [Value::Text(pattern), Value::Text(text)]) => Value::Bool(regex(pattern)?.is_match(text)),
        _ => Value::Text(format(function, arguments).filter(|text| text.len() <= SIZE_MAX)?),
    })
}

/// Calls a function that returns text.
fn format(function: &str, arguments: &[Value<'_>]) -> Option<String> {
    Some(match (function, arguments) {
        ("index", [Value::Labels(labels), Value::Text(label)]) => labels.get(label).cloned().unwrap_or_default(),
        ("humanize", [value]) => humanize(value.number()?, 1000.0, ["", "k", "M", "G", "T", "P", "E", "Z", "Y"]),
        ("humanize1024", [value]) => {
            humanize(value.number()?, 1024.0, ["", "ki", "Mi", "Gi", "Ti", "Pi", "Ei", "Zi", "Yi"])
        }
        ("humanizeDuration", [value]) => duration(value.number()?),
        ("humanizePercentage", [value]) => general(value.number()? * 100.0, Some(4)) + "%",
        ("toUpper", [value]) => value.text()?.to_uppercase(),
        ("toLower", [value]) => value.text()?.to_lowercase(),
        ("title", [Value::Text(text)]) => {
            text.split_inclusive(|c: char| !c.is_alphanumeric() && c != '_').map(capitalised).collect()
        }
        ("stripPort", [Value::Text(text)]) => text.rsplit_once(':').map_or(&**text, |(host, _)| host).to_owned(),
        ("reReplaceAll", [Value::Text(pattern), Value::Text(to), Value::Text(text)]) => {
            let regex = regex(pattern)?;
            let mut replaced = String::new();
            let mut rest = 0;
            for captures in regex.captures_iter(text) {
                let found = captures.get(0)?;
                if replaced.len() + to.matches('$').count() * found.len() > 100 * SIZE_MAX {
                    return None;
                }
                replaced.push_str(&text[rest..found.start()]);
                captures.expand(to, &mut replaced);
                rest = found.end();
            }
            replaced + &text[rest..]
        }
        ("print" | "safeHtml", _) => arguments.iter().map(Value::text).collect::<Option<_>>()?,
        ("printf", [Value::Text(format), values @ ..]) => printf(format, values)?,
        ("externalURL" | "pathPrefix", []) => String::new(),
        _ => return None,
    })
}

fn regex(pattern: &str) -> Option<Regex> {
    matcher::compile(&re2::translate(pattern).ok()?).ok()
}

fn capitalised(word: &str) -> String {
    let mut letters = word.chars();
    letters.next().into_iter().flat_map(char::to_uppercase).chain(letters).collect()
}

/// Go's `printf` with the verbs `%s`, `%v`, `%f` and `%g`. The width is ignored.
fn printf(format: &str, values: &[Value<'_>]) -> Option<String> {
    let mut text = String::new();
    let mut rest = format;
    let mut values = values.iter();
    while let Some((before, after)) = rest.split_once('%') {
        let (flags, verb) = after.split_at(after.find(|c: char| c.is_ascii_alphabetic() || c == '%')?);
        let precision = flags.split_once('.').map(|(_, digits)| digits.parse().unwrap_or(0_usize).min(20));
        text.push_str(before);
        text.push_str(&match &verb[..1] {
            "%" => "%".to_owned(),
            "s" | "v" => values.next()?.text()?,
            "g" => general(values.next()?.number()?, precision.map(|digits| digits.max(1))),
            "f" => match values.next()?.number()? {
                value if value.is_finite() => format!("{value:.*}", precision.unwrap_or(6)),
                value => format_number(value),
            },
            _ => return None,
        });
        rest = &verb[1..];
    }
    Some(text + rest)
}

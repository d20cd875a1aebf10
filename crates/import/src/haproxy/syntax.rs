//! Parses an HAProxy configuration into sections of directives.
//!
//! A keyword of two words becomes one name, such as `timeout.server`. A server's parameter and its value become one
//! argument, such as `weight=3`.
//!
//! Source: HAProxy 3.5, sections 2.2 and 2.3 of `doc/configuration.txt`.

use crate::proxy::container_lookup::Environment;
use crate::proxy::directive::{Directive, Word};
use crate::value_origin::{Location, Origin};

const SECTIONS: &str = "global defaults frontend backend listen resolvers peers userlist mailers cache program \
    http-errors ring log-forward fcgi-app crt-store traces acme";
/// Keywords that name a setting together with their first argument, as in `timeout server`.
const COMPOUND: &str = "timeout option http-request http-response http-after-response tcp-request tcp-response";
/// The parameters of a server that take a value.
const VALUED: &str = "addr agent-addr agent-inter agent-port agent-send alpn ca-file check-alpn check-proto check-sni \
    ciphers ciphersuites cookie crl-file crt downinter error-limit fall fastinter id init-addr inter maxconn maxqueue \
    max-reuse minconn observe on-error on-marked-down on-marked-up pool-low-conn pool-max-conn pool-purge-delay port \
    proto redir resolve-net resolve-opts resolve-prefer resolvers rise slowstart sni source ssl-max-ver ssl-min-ver \
    track verify verifyhost weight";

pub(super) fn is_in(names: &str, name: &str) -> bool {
    names.split(' ').any(|known| known == name)
}

/// Parses the HAProxy configuration `text`, which begins at `start`, into sections. Adds the origin of each substituted
/// environment variable to `used`.
pub(super) fn parse(
    text: &str,
    start: &Location,
    environment: &Environment<'_>,
    used: &mut Vec<Origin>,
) -> Vec<Directive> {
    let mut sections = vec![Directive::implied("global", Vec::new())];
    for (line, number) in text.lines().zip(start.line().max(1)..) {
        let word = |(column, text): (u32, String)| {
            Word::new(substitute(&text, environment, used), start.at(number, start.column() + column))
        };
        let Some(mut directive) = directive(words(line).into_iter().map(word).collect()) else { continue };
        match sections.last_mut().and_then(|section| section.block.as_mut()) {
            Some(block) if !is_in(SECTIONS, directive.name()) => block.push(directive),
            _ => {
                directive.block = Some(Vec::new());
                sections.push(directive);
            }
        }
    }
    sections
}

/// The words of a line, each with its column.
fn words(line: &str) -> Vec<(u32, String)> {
    let mut words = Vec::new();
    let mut word = None::<(u32, String)>;
    let mut quote = None;
    let mut chars = line.chars().zip(1..);
    while let Some((c, column)) = chars.next() {
        match (quote, c) {
            (None, '#') => break,
            (None, _) if c.is_whitespace() => words.extend(word.take()),
            _ => {
                let (_, text) = word.get_or_insert_with(|| (column, String::new()));
                match (quote, c) {
                    (None, '"' | '\'') => quote = Some(c),
                    (Some(open), _) if open == c => quote = None,
                    (None | Some('"'), '\\') => text.extend(chars.next().map(|(escaped, _)| escaped)),
                    _ => text.push(c),
                }
            }
        }
    }
    words.extend(word);
    words
}

/// Replaces `$NAME`, `${NAME}` and `${NAME-default}`. A variable without a value stays as it is.
fn substitute(word: &str, environment: &Environment<'_>, used: &mut Vec<Origin>) -> String {
    let mut parts = word.split('$');
    let mut text = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let end = part.find(|c: char| !c.is_ascii_alphanumeric() && c != '_').unwrap_or(part.len());
        let (name, rest) =
            part.strip_prefix('{').and_then(|braced| braced.split_once('}')).unwrap_or(part.split_at(end));
        let (name, default) = name.split_once('-').map_or((name, None), |(name, default)| (name, Some(default)));
        match environment.variable(name).or(default.map(|default| (default, None))) {
            Some((value, origin)) => {
                text.extend([value, rest]);
                used.extend(origin.cloned());
            }
            None => text.extend(["$", part]),
        }
    }
    text
}

fn directive(words: Vec<Word>) -> Option<Directive> {
    let mut words = words.into_iter().peekable();
    let negation = words.next_if(|word| word.text == "no");
    let mut directive = Directive::new(words.next()?);
    if is_in(COMPOUND, directive.name()) {
        let setting = words.next().map(|word| word.text).unwrap_or_default();
        directive.head.text = format!("{}.{}", directive.name(), setting.split('(').next().unwrap_or_default());
    }
    directive.arguments.extend(negation);
    let positional = super::positional_arguments(directive.name());
    while let Some(mut word) = words.next() {
        if positional.is_some_and(|count| directive.arguments.len() >= count) && is_in(VALUED, &word.text) {
            word.text = format!("{}={}", word.text, words.next().map(|value| value.text).unwrap_or_default());
        }
        directive.arguments.push(word);
    }
    Some(directive)
}

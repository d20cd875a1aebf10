//! Builds [`Node`] trees from YAML or JSON text: expands aliases and merge keys, and handles repeated keys.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use dyn_deserialize::yaml::{self, Event, Events, Marker, ScalarStyle, ScanError, Span};

use super::{Node, ParseError, Tag, Value};
use crate::value_origin::Location;

/// The maximum nesting depth after aliases are expanded. It prevents stack overflows, because trees are walked
/// recursively.
const DEPTH_MAX: usize = 128;
/// The most bytes that the aliases of one file may expand to.
const EXPANDED_MAX: usize = 100 << 20;
/// The maximum number of values per file, not counting keys and discarded values. Each takes about 150 bytes.
const VALUES_MAX: usize = 8_000_000;
/// The most times that a file is repaired and parsed again.
const REPAIRS_MAX: usize = 20;
/// Keys whose large values no reader needs: the API server's bookkeeping, and the schemas of custom resources.
const DISCARDED: [&str; 3] = ["managedFields", "openAPIV3Schema", "kubectl.kubernetes.io/last-applied-configuration"];

/// Parses the documents of `file`, without empty ones.
pub(crate) fn documents(file: &str, text: &str) -> Result<Vec<Node>, ParseError> {
    parse(file, text).map(|(documents, _)| documents)
}

/// The first key that a Kubernetes object in `text` repeats.
pub(crate) fn repeated_key(text: &str) -> Option<ParseError> {
    parse("", text).ok()?.1
}

fn parse(file: &str, text: &str) -> Result<(Vec<Node>, Option<ParseError>), ParseError> {
    let mut result = parse_as_given(file, text);
    let mut text = Cow::Borrowed(text);
    for _ in 0..REPAIRS_MAX {
        let Err(error) = &result else { break };
        let repaired = space_comment(&text, error).unwrap_or_else(|| indent_block_indicators(&quote_variables(&text)));
        if repaired == text {
            break;
        }
        result = parse_as_given(file, &repaired);
        text = Cow::Owned(repaired);
    }
    result
}

/// Puts a space before the comment that `error` is about, as in `"a"# b`. kubectl, Helm and Kustomize need none.
fn space_comment(text: &str, error: &ParseError) -> Option<String> {
    let column = error.message.strip_prefix("comments must be separated")?.rsplit(' ').next()?;
    let column = column.trim_end_matches(')').parse::<usize>().ok()?.checked_sub(1)?;
    let start: usize = text.split_inclusive('\n').take(error.line.saturating_sub(1) as usize).map(str::len).sum();
    let (offset, _) = text[start..].char_indices().nth(column).filter(|(_, letter)| *letter == '#')?;
    Some(format!("{} {}", &text[..start + offset], &text[start + offset..]))
}

/// Indents each `|` or `>` that stands alone, directly below the start of its key. YAML 1.2 requires that, but the parser of
/// kubectl, Helm and Kustomize does not.
fn indent_block_indicators(text: &str) -> String {
    let indent = |line: &str| line.len() - line.trim_start().len();
    let repair = |(above, line): (&str, &str)| {
        let is_indicator = ["|", "|-", "|+", ">", ">-", ">+"].contains(&line.trim());
        let is_level = indent(line) == indent(above) && above.trim_end().ends_with([':', '-']);
        if is_indicator && is_level { format!(" {line}") } else { line.to_owned() }
    };
    let lines = text.split_inclusive('\n');
    std::iter::once("").chain(lines.clone()).zip(lines).map(repair).collect()
}

fn parse_as_given(file: &str, text: &str) -> Result<(Vec<Node>, Option<ParseError>), ParseError> {
    let parser = Events::new(text);
    let start = Location::new(file, 0, 0);
    let mut builder = Builder { parser, start, anchors: BTreeMap::new(), expanded: 0, values: 0, duplicate: None };
    builder.documents().map_err(|error| explained(error, text))
}

/// Puts quotes around each indented value such as `{{ ranges|join(',') }}`, which a deployment script replaces. The actions
/// of a Helm chart, which refer to `.` or `$`, stay as they are.
fn quote_variables(text: &str) -> Cow<'_, str> {
    if !text.contains(": {{") {
        return Cow::Borrowed(text);
    }
    let quote = |line: &str| {
        let (key, value) = line.split_once(": {{").filter(|_| line.starts_with("    "))?;
        let expression = value.trim_end().strip_suffix("}}")?;
        let is_helm = expression.contains(" .") || expression.contains(['$', '{']);
        let is_variable = expression.trim_start().starts_with(char::is_alphabetic) && !is_helm;
        is_variable.then(|| format!("{key}: '{{{{{}}}}}'\n", expression.replace('\'', "''")))
    };
    text.split_inclusive('\n').map(|line| quote(line).unwrap_or_else(|| line.to_owned())).collect()
}

/// Replaces the message of a syntax error if the nearby lines show a common cause.
fn explained(error: ParseError, text: &str) -> ParseError {
    let line = |number: u64| text.lines().nth(number.saturating_sub(1) as usize).unwrap_or_default();
    // Also check the previous line, because the parser reports a no-break space after a key one line late.
    let spaced = [error.line, error.line.saturating_sub(1)].into_iter().find(|number| line(*number).contains('\u{a0}'));
    let (line, message) = match spaced {
        _ if line(error.line).contains("{{") => (
            error.line,
            "this is a template, not a manifest; import its output instead, such as that of `helm template`",
        ),
        _ if line(error.line).starts_with("```") => (error.line, "this is a Markdown code fence; remove it"),
        Some(number) => (number, "the line has a no-break space (U+00A0); replace it with a space"),
        None => return error,
    };
    ParseError { line, message: message.to_owned() }
}

struct Builder<'a> {
    parser: Events<'a>,
    start: Location,
    /// The anchored nodes of the current document, each with its size and depth.
    anchors: BTreeMap<usize, (Node, (usize, usize))>,
    expanded: usize,
    values: usize,
    /// The first repeated key of the current document.
    duplicate: Option<ParseError>,
}

impl<'a> Builder<'a> {
    /// Returns the documents, and the first repeated key in those that allow one.
    fn documents(&mut self) -> Result<(Vec<Node>, Option<ParseError>), ParseError> {
        let mut documents = Vec::new();
        let mut allowed = None;
        loop {
            match self.next()? {
                (Event::StreamEnd { .. }, _) => return Ok((documents, allowed)),
                (Event::DocumentStart { .. }, _) => {
                    self.anchors.clear();
                    let (event, span) = self.next()?;
                    let document = self.node(event, span, 0)?;
                    // kubectl and Helm take the last value of a repeated key. Other tools reject it.
                    let is_object = ["apiVersion", "kind"].iter().all(|key| document.word(key).is_some());
                    match self.duplicate.take() {
                        Some(error) if !is_object => return Err(error),
                        error => allowed = allowed.or(error),
                    }
                    documents.extend(Some(document).filter(|node| !node.is_null()));
                }
                _ => {}
            }
        }
    }

    fn next(&mut self) -> Result<(Event<'a>, Span), ParseError> {
        loop {
            let ended = || ParseError { line: 0, message: "unexpected end of file".to_owned() };
            let next = self.parser.next().ok_or_else(ended)?.map_err(|error| syntax(&error))?;
            if !matches!(next.0, Event::Anchor { .. }) {
                return Ok(next);
            }
        }
    }

    /// The node that starts with `event`.
    fn node(&mut self, event: Event<'a>, span: Span, depth: usize) -> Result<Node, ParseError> {
        if depth > DEPTH_MAX {
            return Err(too_deep(span.start));
        }
        self.values += 1;
        if self.values > VALUES_MAX {
            return Err(error_at(span.start, &format!("the file has more than {VALUES_MAX} values; split it")));
        }
        let anchor = event.anchor_id();
        let tag = event.tag().map_or(Tag::None, tag);
        let is_bare = matches!(event, Event::Scalar { style: ScalarStyle::Plain { .. }, .. }) && event.tag().is_none();
        let value = match event {
            Event::Alias { anchor_id, .. } => return self.alias(anchor_id, span.start, depth),
            Event::Scalar { value, style, .. } => match (style, &*value) {
                (ScalarStyle::Plain { .. }, "" | "~" | "null" | "Null" | "NULL") => Value::Null,
                _ => Value::Plain(value.into_owned()),
            },
            Event::SequenceStart { .. } => Value::List(self.list(depth)?),
            Event::MappingStart { .. } => Value::Map(self.map(depth)?),
            _ => return Err(error_at(span.start, "expected a value")),
        };
        let mut node = Node::new(self.location(span.start), value);
        (node.tag, node.is_bare) = (tag, is_bare);
        if let Some(anchor) = anchor {
            let extent = extent(&node);
            self.expand(extent.0, span.start)?;
            self.anchors.insert(anchor, (node.clone(), extent));
        }
        Ok(node)
    }

    fn alias(&mut self, anchor: usize, at: Marker, depth: usize) -> Result<Node, ParseError> {
        let &(_, (size, height)) =
            self.anchors.get(&anchor).ok_or_else(|| error_at(at, "the alias refers to itself"))?;
        if depth + height > DEPTH_MAX {
            return Err(too_deep(at));
        }
        self.expand(size, at)?;
        Ok(self.anchors[&anchor].0.clone())
    }

    fn expand(&mut self, size: usize, at: Marker) -> Result<(), ParseError> {
        self.expanded += size;
        if self.expanded > EXPANDED_MAX {
            return Err(error_at(at, &format!("the aliases expand to more than {} MiB", EXPANDED_MAX >> 20)));
        }
        Ok(())
    }

    fn list(&mut self, depth: usize) -> Result<Vec<Node>, ParseError> {
        let mut items = Vec::new();
        loop {
            match self.next()? {
                (Event::SequenceEnd { .. }, _) => break,
                (event, span) => items.push(self.node(event, span, depth + 1)?),
            }
        }
        items.shrink_to_fit();
        Ok(items)
    }

    fn map(&mut self, depth: usize) -> Result<Vec<(String, Node)>, ParseError> {
        let mut entries = Vec::new();
        let mut merged = Vec::new();
        loop {
            let (event, span) = self.next()?;
            if matches!(event, Event::MappingEnd { .. }) {
                break;
            }
            let is_merge = matches!(event.scalar(), Some(("<<", ScalarStyle::Plain { .. })));
            let values_before = self.values;
            let key = match self.node(event, span, depth + 1)?.value {
                Value::Plain(key) => key,
                Value::Null => "null".to_owned(),
                _ => return Err(error_at(span.start, "a key must be a string")),
            };
            self.values = values_before;
            let (event, value_span) = self.next()?;
            let mut node = self.node(event, value_span, depth + 1)?;
            if is_merge {
                merge_sources(node, &mut merged)?;
            } else if DISCARDED.contains(&key.as_str()) {
                self.values = values_before;
            } else {
                node.location = self.location(span.start);
                entries.push((key, node));
            }
        }
        let mut keys = BTreeSet::new();
        if entries.iter().any(|(key, _)| !keys.insert(key.as_str())) {
            entries = self.without_repeats(entries, depth)?;
            keys = entries.iter().map(|(key, _)| key.as_str()).collect();
        }
        // Add only the merged keys that are not yet set: the map's own keys take precedence, then those of earlier `<<`
        // sources.
        let is_new: Vec<bool> = merged.iter().map(|(key, _)| keys.insert(key.as_str())).collect();
        entries.extend(merged.into_iter().zip(is_new).filter_map(|(entry, is_new)| is_new.then_some(entry)));
        entries.shrink_to_fit();
        Ok(entries)
    }

    /// Keeps the last entry of each key, and records the first repetition. An object's second `kind` is an error, because
    /// it means that the `---` between two objects is missing.
    fn without_repeats(
        &mut self,
        mut entries: Vec<(String, Node)>,
        depth: usize,
    ) -> Result<Vec<(String, Node)>, ParseError> {
        let mut last = BTreeMap::new();
        for (index, (key, node)) in entries.iter_mut().enumerate() {
            if last.insert(key.clone(), index).is_some() {
                node.is_repeated = true;
                let message = format!("duplicate mapping key: {}", super::shown_key(key));
                let error = ParseError { line: node.line(), message };
                if key == "kind" && depth == 0 {
                    return Err(ParseError { message: error.message + "; separate objects with `---`", ..error });
                }
                self.duplicate.get_or_insert(error);
            }
        }
        Ok(entries
            .into_iter()
            .enumerate()
            .filter(|(index, (key, _))| last[key] == *index)
            .map(|(_, own)| own)
            .collect())
    }

    fn location(&self, at: Marker) -> Location {
        self.start.at(at.line() as u32, at.col() as u32 + 1)
    }
}

/// Adds the entries that the value of a merge key provides.
fn merge_sources(node: Node, merged: &mut Vec<(String, Node)>) -> Result<(), ParseError> {
    match node.value {
        Value::Map(entries) => merged.extend(entries),
        Value::List(items) => items.into_iter().try_for_each(|item| merge_sources(item, merged))?,
        Value::Null => {}
        Value::Plain(_) => return Err(node.error("a map to merge")),
    }
    Ok(())
}

/// The approximate size of a tree in bytes, and its depth.
fn extent(node: &Node) -> (usize, usize) {
    let own = (size_of::<(String, Node)>(), 1);
    let add = |(size, height): (usize, usize), (more, inner): (usize, usize)| (size + more, height.max(inner + 1));
    match &node.value {
        Value::Null => own,
        Value::Plain(text) => (own.0 + text.len(), 1),
        Value::List(items) => items.iter().map(extent).fold(own, add),
        Value::Map(entries) => {
            entries.iter().fold(own, |sum, (key, node)| add((sum.0 + key.len(), sum.1), extent(node)))
        }
    }
}

fn tag(tag: &yaml::Tag) -> Tag {
    match tag.original().as_str() {
        "!reset" => Tag::Reset,
        "!override" => Tag::Override,
        _ => Tag::None,
    }
}

fn syntax(error: &ScanError) -> ParseError {
    let at = *error.marker();
    // The parser's message may quote an unexpected character. That part is removed below, because it could be the start
    // of a secret.
    let info = error.info();
    // The parser's lookahead can hit its own nesting limit before `DEPTH_MAX` is checked, so report that as the same
    // error.
    if info.starts_with("recursion limit") {
        return too_deep(at);
    }
    let info = info.split(": `").next().unwrap_or_default();
    error_at(at, &format!("{info} (column {})", at.col() + 1))
}

fn too_deep(at: Marker) -> ParseError {
    error_at(at, &format!("values are nested more than {DEPTH_MAX} levels deep"))
}

fn error_at(at: Marker, message: &str) -> ParseError {
    ParseError { line: at.line() as u64, message: message.to_owned() }
}

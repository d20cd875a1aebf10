//! Compares the order of the `location` blocks with regular expressions, of which nginx uses the first that matches.
//!
//! Source: nginx 1.31, `ngx_http_core_find_location`.

use super::locations::pattern;
use super::syntax::parse;
use crate::proxy::directive::Directive;
use crate::value_origin::Location;

/// Whether two such blocks of the file `old` have changed places in `new`. False for any other kind of file.
pub(crate) fn reorders_locations(old: &str, new: &str) -> bool {
    if old == new {
        return false;
    }
    let [old, new] = [old, new].map(expressions);
    let differs = |before: &Vec<String>, after: &Vec<String>| {
        before.iter().filter(|own| after.contains(own)).ne(after.iter().filter(|own| before.contains(own)))
    };
    let count = |all: &[Vec<String>], block: &Vec<String>| all.iter().filter(|own| *own == block).count();
    let mut edited = old.iter().filter(|before| count(&new, before) < count(&old, before));
    edited.any(|before| new.iter().any(|after| count(&old, after) < count(&new, after) && differs(before, after)))
}

/// The regular expressions of the locations in each block of a file, in order.
fn expressions(text: &str) -> Vec<Vec<String>> {
    let file = Directive::implied("", parse(text, &Location::default()).unwrap_or_default());
    let mut found = Vec::new();
    let mut blocks = vec![&file];
    while let Some(block) = blocks.pop() {
        if block.name() == "server" || block.all("location").next().is_some() {
            found.push(Vec::from_iter(block.inner().iter().filter_map(expression).map(str::to_owned)));
        }
        blocks.extend(block.inner());
    }
    found.retain(|expressions| expressions.len() > 1);
    found
}

/// The regular expression of a location. An `include` can hold such locations, so its path stands for them.
fn expression(directive: &Directive) -> Option<&str> {
    match (directive.name(), pattern(directive)) {
        ("location", ("~" | "~*", expression)) => Some(expression),
        ("include", _) => Some(directive.first()),
        _ => None,
    }
}

//! Finds the changes to `location` blocks that the simulation does not show, because its requests have no URI.
//!
//! Source: nginx's `ngx_http_core_find_location` and `ngx_http_proxy_create_request`.

use std::collections::BTreeMap;

use super::locations::pattern;
use super::proxy_pass::{authority, pass};
use super::syntax::parse;
use crate::proxy::directive::Directive;
use crate::value_origin::Location;

/// What must be true for the second of two `versions` of the file at `path` to work. Empty if it is not nginx's.
pub(crate) fn location_conditions(path: &str, versions: [&str; 2]) -> Vec<String> {
    let files = versions.map(|text| Directive::implied("", parse(text, &Location::default()).unwrap_or_default()));
    let mut found = Vec::new();
    if is_reordered(files.each_ref().map(expressions)) {
        found.push(format!("no request matches two of the reordered locations in {path}"));
    }
    let [old, new] = files.each_ref().map(passes);
    let count = |all: &[String], form: &String| all.iter().filter(|own| *own == form).count();
    let exceeds = |some: &[String], others: &[String]| some.iter().any(|form| count(some, form) > count(others, form));
    if old.iter().any(|(location, old)| new.get(location).is_some_and(|new| exceeds(old, new) && exceeds(new, old))) {
        found.push(format!("the upstream servers accept the new protocol and path in {path}"));
    }
    found
}

/// All directives of a file, with the file itself.
fn directives(file: &Directive) -> Vec<&Directive> {
    let mut found = vec![file];
    let mut next = 0;
    while let Some(&directive) = found.get(next) {
        found.extend(directive.inner());
        next += 1;
    }
    found
}

/// The protocols and paths with which requests are passed on, both by location and by upstream. Either can be renamed.
fn passes(file: &Directive) -> BTreeMap<(&str, &str), Vec<String>> {
    let mut found: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for location in directives(file).into_iter().filter(|directive| directive.name() == "location") {
        let Some((directive, family)) = pass(location) else { continue };
        let (scheme, rest) = directive.first().split_once("://").unwrap_or((family, directive.first()));
        let path = rest.split_once(authority(rest)).map_or("", |(_, path)| path);
        let form = format!("{scheme} {path}");
        found.entry(("location", pattern(location).1)).or_default().push(form.clone());
        found.entry(("upstream", authority(rest))).or_default().push(form);
    }
    found
}

/// Whether two regular expressions have changed places. nginx uses the first one that matches.
fn is_reordered([old, new]: [Vec<Vec<String>>; 2]) -> bool {
    let differs = |before: &Vec<String>, after: &Vec<String>| {
        before.iter().filter(|own| after.contains(own)).ne(after.iter().filter(|own| before.contains(own)))
    };
    let count = |all: &[Vec<String>], block: &Vec<String>| all.iter().filter(|own| *own == block).count();
    let mut edited = old.iter().filter(|before| count(&new, before) < count(&old, before));
    edited.any(|before| new.iter().any(|after| count(&old, after) < count(&new, after) && differs(before, after)))
}

/// The regular expressions of the locations in each block of a file, in order.
fn expressions(file: &Directive) -> Vec<Vec<String>> {
    let has_locations = |block: &&Directive| block.name() == "server" || block.all("location").next().is_some();
    let of_block = |block: &Directive| Vec::from_iter(block.inner().iter().filter_map(expression).map(str::to_owned));
    directives(file).into_iter().filter(has_locations).map(of_block).filter(|all| all.len() > 1).collect()
}

/// The regular expression of a location. An `include` can hold such locations, so its path stands for them.
fn expression(directive: &Directive) -> Option<&str> {
    match (directive.name(), pattern(directive)) {
        ("location", ("~" | "~*", expression)) => Some(expression),
        ("include", _) => Some(directive.first()),
        _ => None,
    }
}

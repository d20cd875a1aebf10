//! Loads an nginx configuration: substitutes environment variables in templates, and replaces each `include` with the
//! files that it names.
//!
//! A path is looked up among the container's files, and then beside the main configuration file. An absolute path
//! refers to the container's file system, so it is never opened directly on the local disk.
//!
//! Sources: nginx 1.31, `ngx_conf_include`; the official image's `20-envsubst-on-templates.sh`.

use std::collections::BTreeSet;
use std::sync::Arc;

use glob::{MatchOptions, Pattern};

use super::syntax::{self, DEPTH_MAX};
use crate::ImportError;
use crate::proxy::container_lookup::Environment;
use crate::proxy::directive::{Directive, Usage};
use crate::referenced_files::{FileSystem, file_name, folder, join};
use crate::system::Program;
use crate::value_origin::{Location, Origin};

/// The maximum total size of included files, in bytes. A file counts each time it is included.
const BYTES_MAX: usize = 16 << 20;
/// The minimum number of bytes charged per inclusion, so that empty files also count towards the limit.
const INCLUSION_BYTES: usize = 512;
/// Files that packages of nginx and Certbot install. They set only headers, MIME types, character sets and ciphers.
const PACKAGED: &str = "mime.types fastcgi_params fastcgi.conf uwsgi_params scgi_params proxy_params koi-utf koi-win \
    win-utf fastcgi-php.conf options-ssl-nginx.conf";

/// A configuration file.
#[derive(Clone, Debug)]
pub(super) struct Source {
    /// The file's path in the container, or among the input files.
    pub(super) path: String,
    pub(super) text: Arc<str>,
    /// The position of the file's first line in the imported input.
    pub(super) start: Location,
    pub(super) is_template: bool,
}

impl Source {
    /// Creates a source for a file that was read from disk rather than mounted in a container.
    pub(super) fn on_disk(path: &str, text: &str) -> Source {
        let start = Location::new(path, 1, 0);
        Source { path: join("", path), text: text.into(), start, is_template: is_template(path) }
    }

    /// Returns a key that identifies the file regardless of the path by which it is included.
    pub(super) fn identity(&self) -> (String, u32) {
        (join("", self.start.file()), self.start.line().max(1))
    }
}

pub(super) fn is_template(path: &str) -> bool {
    ["template", ".tmpl", ".tpl"].iter().any(|suffix| path.ends_with(suffix))
}

/// Loads the files of one configuration.
pub(super) struct Loader<'a> {
    disk: &'a dyn FileSystem,
    mounted: &'a [Source],
    environment: Environment<'a>,
    /// The stack of files that are currently being read, starting with the main file.
    open: Vec<Source>,
    bytes_left: usize,
    /// The identities of the files that an `include` has read.
    pub(super) included: BTreeSet<(String, u32)>,
    /// The environment variables that were substituted.
    pub(super) variables: Vec<Origin>,
    pub(super) errors: Vec<ImportError>,
}

impl<'a> Loader<'a> {
    pub(super) fn new(disk: &'a dyn FileSystem, mounted: &'a [Source], program: Option<&'a Program>) -> Loader<'a> {
        let (open, included, variables, errors) = Default::default();
        let environment = Environment::new(program);
        Loader { disk, mounted, environment, open, bytes_left: BYTES_MAX, included, variables, errors }
    }

    /// The directives of a file and of those that it includes. `None` if it has a syntax error.
    pub(super) fn load(&mut self, source: &Source) -> Option<Vec<Directive>> {
        self.file(source, 0)
    }

    fn file(&mut self, source: &Source, depth: usize) -> Option<Vec<Directive>> {
        let parsed = syntax::parse(&self.substitute(source), &source.start);
        let directives =
            parsed.map_err(|error| self.errors.push(ImportError::from_parse_error(source.start.file(), error))).ok()?;
        self.open.push(source.clone());
        let directives = self.expand(directives, depth);
        self.open.pop();
        Some(directives)
    }

    fn expand(&mut self, directives: Vec<Directive>, depth: usize) -> Vec<Directive> {
        let mut expanded = Vec::new();
        for mut directive in directives {
            directive.block = directive.block.take().map(|inner| self.expand(inner, depth + 1));
            let included = if directive.name() == "include" { self.include(&directive, depth) } else { Vec::new() };
            expanded.push(directive);
            expanded.extend(included);
        }
        expanded
    }

    fn include(&mut self, include: &Directive, depth: usize) -> Vec<Directive> {
        include.accept();
        let pattern = include.first();
        let mut directives = Vec::new();
        if PACKAGED.split(' ').any(|name| name == file_name(pattern)) && !self.has(pattern) {
            return directives;
        }
        let sources = if self.bytes_left == 0 { None } else { Some(self.find(pattern)) };
        if sources.as_ref().is_none_or(Vec::is_empty) && !self.is_known_to_be_empty(pattern) {
            include.omit("no such file was found; add it beside the main file, or mount it");
        }
        for source in sources.unwrap_or_default() {
            self.bytes_left = self.bytes_left.saturating_sub(source.text.len().max(INCLUSION_BYTES));
            if self.open.iter().any(|open| open.identity() == source.identity()) {
                include.head.mark(Usage::Invalid("the file includes itself"));
            } else if depth >= DEPTH_MAX {
                include.head.mark(Usage::Invalid("includes are nested more than 64 levels deep"));
            } else if self.bytes_left == 0 {
                include.head.mark(Usage::Invalid("too many files are included: the limit is 16 MiB in total"));
            } else {
                self.included.insert(source.identity());
                directives.extend(self.file(&source, depth + 1).unwrap_or_default());
            }
        }
        directives
    }

    fn has(&self, pattern: &str) -> bool {
        self.bytes_left > 0 && !self.find(pattern).is_empty()
    }

    /// Whether it is acceptable for the `include` `pattern` to match no file. This is so if the pattern only loads
    /// modules. It is also so for a glob in an unmodified nginx image, if the mounted files are known.
    fn is_known_to_be_empty(&self, pattern: &str) -> bool {
        let is_stock = |program: &Program| program.dockerfile.is_none() && super::is_nginx_image(&program.image);
        let is_mounted = !self.mounted.is_empty() && self.environment.program.is_some_and(is_stock);
        folder(pattern).contains("modules") || (is_glob(pattern) && is_mounted)
    }

    /// The files that match a path, in the order of their names.
    fn find(&self, pattern: &str) -> Vec<Source> {
        let main = &self.open[0];
        // nginx resolves a relative path from the folder of nginx.conf. If the main file is only a fragment, nginx.conf
        // is usually one folder above it, so try both folders.
        let prefixes = |path: &str| [folder(path).to_owned(), join(folder(path), "..")];
        for prefix in prefixes(&main.path).iter().map(String::as_str).chain(["/etc/nginx"]) {
            let Some(glob) = glob(&join(prefix, pattern)).filter(|_| !self.mounted.is_empty()) else { break };
            let mut found: Vec<Source> =
                self.mounted.iter().filter(|source| glob.matches_with(&source.path, GLOB_OPTIONS)).cloned().collect();
            if !found.is_empty() {
                found.sort_by(|left, right| left.path.cmp(&right.path));
                return found;
            }
        }
        let parts: Vec<&str> = pattern.split('/').filter(|part| !part.is_empty()).collect();
        // To find the file of an absolute path near the main file, drop the path's leading folders one at a time. A
        // glob must keep its last folder: `/etc/nginx/conf.d/*.conf` is tried as `conf.d/*.conf`, but not as `*.conf`.
        let skipped =
            if pattern.starts_with('/') { parts.len().saturating_sub(usize::from(is_glob(pattern))) } else { 1 };
        let is_fragment = !file_name(&main.path).starts_with("nginx.conf");
        let prefixes = prefixes(main.start.file());
        let folders = prefixes.iter().take(1 + usize::from(is_fragment));
        let places = folders.flat_map(|prefix| (0..skipped).map(move |skip| (prefix, skip)));
        let mut found = places.map(|(prefix, skip)| self.on_disk(prefix, &parts[skip..]));
        found.find(|sources| !sources.is_empty()).unwrap_or_default()
    }

    fn on_disk(&self, prefix: &str, parts: &[&str]) -> Vec<Source> {
        let mut paths = vec![prefix.to_owned()];
        for part in parts {
            let pattern = glob(part).filter(|_| is_glob(part));
            let children = |path: &String| -> Vec<String> {
                let Some(pattern) = &pattern else { return vec![join(path, part)] };
                let names = self.disk.list(path);
                let names = names.iter().map(|name| name.trim_end_matches('/'));
                let is_match =
                    |name: &&str| pattern.matches_with(name.strip_suffix(".template").unwrap_or(name), GLOB_OPTIONS);
                names.filter(is_match).map(|name| join(path, name)).collect()
            };
            paths = paths.iter().flat_map(children).collect();
        }
        paths.iter().filter_map(|path| Some(Source::on_disk(path, &self.disk.read(path).ok()?))).collect()
    }

    /// Substitutes the container's environment variables in a configuration file, as `envsubst` does.
    ///
    /// In a file that is not a template, only the form `${NAME}` is replaced. nginx would reject such a reference, so a
    /// start-up script is assumed to substitute it.
    fn substitute(&mut self, source: &Source) -> String {
        let mut parts = source.text.split('$');
        let mut text = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            let (name, rest) = match part.strip_prefix('{') {
                Some(braced) => braced.split_once('}').unwrap_or_default(),
                None if source.is_template => part.split_at(name_length(part)),
                None => ("", ""),
            };
            match self.environment.variable(name) {
                Some((value, origin)) => {
                    text.extend([value.replace('\n', " ").as_str(), rest]);
                    self.variables.extend(origin.cloned());
                }
                None => text.extend(["$", part]),
            }
        }
        text
    }
}

/// The length of the variable's name at the start of `text`.
pub(super) fn name_length(text: &str) -> usize {
    text.find(|c: char| !c.is_ascii_alphanumeric() && c != '_').unwrap_or(text.len())
}

fn is_glob(pattern: &str) -> bool {
    pattern.contains(['*', '?', '['])
}

/// As in glob(3), a wildcard matches neither `/` nor a leading dot.
const GLOB_OPTIONS: MatchOptions =
    MatchOptions { case_sensitive: true, require_literal_separator: true, require_literal_leading_dot: true };

/// Parses a glob(3) pattern, in which `**` is `*`, and `[^a]` is `[!a]`.
fn glob(pattern: &str) -> Option<Pattern> {
    Pattern::new(&pattern.replace("**", "*").replace("[^", "[!")).ok()
}

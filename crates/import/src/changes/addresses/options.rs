//! Compares the options that decide whether a connection works, such as `DB_NAME`, `HTTP_PROXY` and `ALLOWED_HOSTS`.
//!
//! These options create no call, so they are read from the containers instead of the inferred call graph.

use std::collections::{BTreeMap, BTreeSet};

use super::settings::revealed;
use super::values;
use crate::calls::{ConnectionOption, hosts_in};
use crate::system::{Program, System};

/// The characters around the entries of a list.
const SEPARATORS: &str = ",;| \n\"'[]{}";

/// An option of one container.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    kind: ConnectionOption,
    /// The variable, flag or file that has the option. Output may show it.
    place: String,
    /// The name with its context, such as `DB_URL sslmode`. It may come from a secret.
    name: String,
}

/// The entries in the value of each option of a container.
pub(super) struct Options(BTreeMap<Key, BTreeSet<String>>);

impl Options {
    pub(super) fn of(system: &System, program: &Program) -> Options {
        let mut options = Options(BTreeMap::new());
        for value in values::of(program) {
            options.read(system, value.place, &format!("{} {}", value.file, value.name), value.text);
        }
        options
    }

    /// Reads a setting, and the options inside its value.
    fn read(&mut self, system: &System, place: &str, name: &str, value: &str) {
        let scheme = value.split_once("://").map_or("", |(scheme, _)| scheme);
        for (key, value) in parameters(value).chain([("", value)]) {
            let context = if key.is_empty() { "" } else { scheme };
            let Some(kind) = ConnectionOption::of(&format!("{name} {context} {key}")) else { continue };
            // A variable such as `DATABASE` can hold a whole address, which has its own comparison.
            if kind == ConnectionOption::Session && key.is_empty() && !hosts_in("", value).is_empty() {
                continue;
            }
            let name = format!("{name} {key}");
            let words = name.split(|letter| SEPARATORS.contains(letter) || letter == ':');
            let name = Vec::from_iter(words.filter(|word| !word.is_empty())).join(" ");
            let entries = value.split(|letter| SEPARATORS.contains(letter)).filter(|own| !kind.is_default(&name, own));
            for entry in entries {
                let host = hosts_in("HOST", entry).first().map_or(entry, |(_, host)| host);
                let key = Key { kind, place: place.to_owned(), name: name.clone() };
                self.0.entry(key).or_default().insert(entry.replace(host, revealed(system, host)));
            }
        }
    }

    /// What must be true for `caller` to work if its options change to `new`.
    pub(super) fn conditions(&self, new: &Options, caller: &str) -> BTreeSet<String> {
        let condition = |key: &Key| {
            let [before, after] = [self, new].map(|options| options.0.get(key));
            let is_kept = |entry: &String| after.is_some_and(|after| after.contains(entry) || after.contains("*"));
            let place = format!("`{}` of {caller}", key.place);
            match key.kind {
                _ if before == after => None,
                ConnectionOption::Allowlist if before.into_iter().flatten().all(is_kept) => None,
                ConnectionOption::Allowlist => Some(format!("no request needs the entries that {place} has lost")),
                ConnectionOption::Advertised => Some(format!("clients can reach the address in {place}")),
                ConnectionOption::Proxy => Some(format!("all calls still arrive with the proxy setting in {place}")),
                ConnectionOption::Session => Some(format!("the server accepts the connection options in {place}")),
            }
        };
        self.0.keys().chain(new.0.keys()).filter_map(condition).collect()
    }
}

/// The user and the `key=value` pairs of a URL, a connection string or a list of flags.
fn parameters(value: &str) -> impl Iterator<Item = (&str, &str)> {
    let login = value.rsplit_once('@').map(|(login, _)| login.split_once("://").map_or(login, |(_, login)| login));
    let user = login.filter(|_| value.contains("://") || value.contains("@tcp(")).and_then(|own| own.split(':').next());
    // Keys can contain spaces if semicolons separate them, as in `User Id=web;Initial Catalog=shop`.
    let pairs = value.split(['?', '&', if value.contains(';') { ';' } else { ' ' }]);
    let user = user.filter(|user| !user.is_empty()).map(|user| ("user", user));
    pairs.filter_map(|pair| pair.split_once('=')).chain(user)
}

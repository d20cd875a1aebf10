//! The table of known products, `products.txt`: how to recognise each, and where it takes its settings from.
//!
//! `docs/reference/import/applications.md` describes the format.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use crate::system::{Engine, Role};

static PRODUCTS: LazyLock<Vec<Product>> = LazyLock::new(|| parse(include_str!("products.txt")));

static INDEX: LazyLock<BTreeMap<&'static str, Patterns>> =
    LazyLock::new(|| ["images", "commands", "variables", "names"].map(|key| (key, Patterns::for_key(key))).into());

/// The keys in `products.txt` by which a product is recognised. An entry that `extends` another does not inherit them.
const EVIDENCE: [&str; 5] = ["images", "commands", "variables", "names", "classes"];

/// A known product, as described by one entry of `products.txt`.
#[derive(Debug)]
pub(super) struct Product {
    /// The name shown in the generated scenario's comments, such as "gunicorn" or "a load generator".
    pub(super) name: &'static str,
    /// The list of values for each key of this product's entry. In `products.txt`, `commands` values are separated by
    /// commas and all other values by spaces.
    keys: BTreeMap<&'static str, Vec<&'static str>>,
}

impl Product {
    pub(super) fn list(&self, key: &str) -> &[&'static str] {
        self.keys.get(key).map_or(&[], Vec::as_slice)
    }

    pub(super) fn has(&self, key: &str) -> bool {
        !self.list(key).is_empty()
    }

    /// Iterates over the values of all keys in this product's table entry.
    pub(super) fn sources(&self) -> impl Iterator<Item = &'static str> {
        self.keys.values().flatten().copied()
    }

    /// Whether any pattern of `key` matches `text`.
    pub(super) fn matches(&self, key: &str, text: &str) -> bool {
        self.list(key).iter().any(|pattern| glob(pattern, text))
    }

    pub(super) fn role(&self) -> Option<Role> {
        Some(match *self.list("role").first()? {
            "server" => Role::Server,
            "proxy" => Role::Proxy,
            "worker" => Role::Worker,
            "database" => Role::Database,
            "cache" => Role::Cache,
            "broker" => Role::Broker,
            "telemetry" => Role::Telemetry,
            "job" => Role::Job,
            "load-generator" => Role::LoadGenerator,
            "admin" => Role::Admin,
            "infrastructure" => Role::Infrastructure,
            other => unreachable!("products.txt has the unknown role {other}"),
        })
    }

    pub(super) fn engine(&self) -> Option<Engine> {
        Some(match *self.list("engine").first()? {
            "postgresql" => Engine::PostgreSql,
            "mysql" => Engine::MySql,
            "mongodb" => Engine::MongoDb,
            "redis" => Engine::Redis,
            "memcached" => Engine::Memcached,
            "rabbitmq" => Engine::RabbitMq,
            "kafka" => Engine::Kafka,
            "object-store" => Engine::ObjectStore,
            "other-database" => Engine::OtherDatabase,
            "other-broker" => Engine::OtherBroker,
            other => unreachable!("products.txt has the unknown engine {other}"),
        })
    }

    /// Finds the variant of this product for a worker class, such as gunicorn's `gevent`.
    pub(super) fn variant(&self, class: &str) -> Option<&'static Product> {
        let class = class.to_ascii_lowercase();
        let is_for_class = |product: &&Product| product.list("classes").iter().any(|word| class.contains(word));
        products().iter().filter(|product| product.list("extends") == [self.name]).find(is_for_class)
    }
}

pub(super) fn products() -> &'static [Product] {
    &PRODUCTS
}

/// A look-up index for one key of `products.txt`, such as `images`. It maps each program or image name pattern to
/// indices in the product table.
#[derive(Default)]
struct Patterns {
    exact: BTreeMap<&'static str, Vec<usize>>,
    /// Wildcard patterns, each with its longest literal part (a fast pre-filter) and its product's position.
    wild: Vec<(&'static str, &'static str, usize)>,
}

impl Patterns {
    fn for_key(key: &str) -> Patterns {
        let mut patterns = Patterns::default();
        for (at, product) in products().iter().enumerate() {
            for pattern in product.list(key) {
                let head = pattern.split([' ', ':']).next().filter(|_| key == "images" || pattern.contains(' '));
                let head = head.unwrap_or(pattern).rsplit('/').next().unwrap_or(pattern);
                match head.split(['*', '?']).max_by_key(|part| part.len()).filter(|part| part.len() < head.len()) {
                    Some(part) => patterns.wild.push((head, part, at)),
                    None => patterns.exact.entry(head).or_default().push(at),
                }
            }
        }
        patterns
    }
}

/// Returns the products, in table order, that have a pattern under `key` matching one of `names`. For `images` and
/// `commands`, only the image or program name is compared, so the caller must still match the rest of the pattern.
pub(super) fn candidates(key: &str, names: &[&str]) -> Vec<&'static Product> {
    let Patterns { exact, wild } = &INDEX[key];
    let mut found: BTreeSet<usize> = BTreeSet::new();
    for name in names {
        found.extend(exact.get(name).into_iter().flatten());
        for (pattern, part, at) in wild {
            if name.contains(part) && glob(pattern, name) {
                found.insert(*at);
            }
        }
    }
    found.into_iter().map(|at| &products()[at]).collect()
}

/// Returns the fallback product for unrecognised applications, which is the last entry of `products.txt`.
pub(super) fn unknown() -> &'static Product {
    products().last().expect("the table is not empty")
}

fn parse(text: &'static str) -> Vec<Product> {
    let mut products: Vec<Product> = Vec::new();
    for line in text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#')) {
        if let Some(name) = line.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
            products.push(Product { name, keys: BTreeMap::new() });
            continue;
        }
        let (key, values) = line.split_once(" =").expect("a line of products.txt is `[name]` or `key = values`");
        let values = values.split(if key == "commands" { ',' } else { ' ' }).map(str::trim);
        let product = products.last_mut().expect("products.txt starts with a name");
        product.keys.entry(key).or_default().extend(values.filter(|value| !value.is_empty()));
    }
    for index in 0..products.len() {
        let (earlier, rest) = products.split_at_mut(index);
        let Some(name) = rest[0].list("extends").first().copied() else { continue };
        let parent = earlier.iter().find(|product| product.name == name).expect("an entry extends an earlier one");
        for (key, values) in parent.keys.iter().filter(|(key, _)| !EVIDENCE.contains(key)) {
            rest[0].keys.entry(key).or_insert_with(|| values.clone());
        }
    }
    products
}

/// Whether `text` matches `pattern`, in which `*` stands for any characters and `?` for one digit.
pub(super) fn glob(pattern: &str, text: &str) -> bool {
    let pattern = pattern.as_bytes();
    let text = text.as_bytes();
    let mut at = 0;
    let mut position = 0;
    let mut star = None;
    while position < text.len() {
        match pattern.get(at) {
            Some(b'*') => (star, at) = (Some((at, position)), at + 1),
            Some(&byte) if byte == text[position] || (byte == b'?' && text[position].is_ascii_digit()) => {
                (at, position) = (at + 1, position + 1);
            }
            _ => {
                let Some((star_at, start)) = star else { return false };
                (star, at, position) = (Some((star_at, start + 1)), star_at + 1, start + 1);
            }
        }
    }
    pattern[at..].iter().all(|byte| *byte == b'*')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_product_entry_is_consistent_and_uses_documented_keys() {
        let documentation = include_str!("../../../../docs/reference/import/applications.md");
        for product in products() {
            assert_eq!(product.engine().is_some(), product.role().is_some_and(Role::is_store), "{}", product.name);
            assert_eq!(product.has("threads"), product.has("startup"), "{}", product.name);
            for key in product.keys.keys() {
                assert!(documentation.contains(&format!("`{key}`")), "{}: undocumented key {key}", product.name);
            }
        }
    }

    #[test]
    fn glob_patterns_must_match_the_whole_text() {
        assert!(glob("*-exporter", "redis-exporter") && glob("php:*fpm*", "php:8-fpm") && glob("mysql-??", "mysql-80"));
        assert!(!glob("redis", "redis-exporter") && !glob("mysql-??", "mysql-ui") && !glob("a*b", "abc"));
    }
}

//! Interprets the name of a variable, flag or configuration key, to tell what kind of address it holds.

use crate::system::{Engine, is_one_of};

/// Words in a setting's name that show that the process does not call the address. For example, the process listens on
/// the address, advertises it, trusts it or gives it to a browser, or the address belongs to a peer.
const NOT_CALLED: &str = "ADVERTISE ADVERTISED ALLOW ALLOWED ALLOWLIST ANNOUNCE AUDIENCE BIND BROWSER CALLBACK CORS \
    CSP CSRF GATSBY GOSSIP IMAGE_NAME LETSENCRYPT LISTEN LISTENER LISTENERS NO_PROXY NOPROXY NON_PROXY ORIGINS PEER \
    PEERS PUBLIC REACT_APP REDIRECT REFERER SEEDS SELF SERVER_NAME TRUSTED VIRTUAL_HOST VITE VOTERS VUE_APP WHITELIST";
/// Words that mark addresses to which a process sends its metrics, traces, profiles and logs.
const TELEMETRY: &str = "APM DATADOG DD_AGENT DD_TRACE DOGSTATSD FARO FLUENT FLUENTD GRAFANA GRAPHITE HONEYCOMB \
    INSTANA JAEGER LOGSTASH LOKI NEWRELIC NEW_RELIC OPENTELEMETRY OTEL OTLP PROMETHEUS PUSHGATEWAY PYROSCOPE \
    SENTRY_DSN STATSD SYSLOG TEMPO TRACES TRACING ZIPKIN";
/// Words that mark the application's own public address, or links and resources that requests do not wait for.
const NOT_A_DEPENDENCY: &str = "ASSET ASSETS AUTHORIZE BUCKET CANONICAL CDN CHECK DOC DOCS DOMAIN DOWNLOAD DUMP \
    EDITOR FAVICON FRONTEND GIT HELP HOMEPAGE HTTPS_PROXY HTTP_PROXY ICON ISSUER JWKS LINK LOGO LOGOUT METRICS \
    NEXTAUTH NTP ORIGIN PRIVACY REPO REPOSITORY ROOT SCHEMA SCOPE SCOPES SITE SITEURL STATIC STUN SUPPORT TELEMETRY \
    TERMS UPDATE WEBHOOK WEBSITE";
const CREDENTIALS: &str = "CREDENTIAL CREDENTIALS KEY PASS PASSWD PASSWORD PWD SALT SECRET TOKEN USER USERNAME";
/// Name fragments of settings whose value can be a bare host name.
const HOLDS_HOST: [&str; 8] = ["HOST", "ADDR", "URL", "URI", "ENDPOINT", "SERVER", "BROKER", "UPSTREAM"];
/// Suffixes of settings that describe an address instead of holding it, as in `SERVER_MODE`.
const ATTRIBUTES: &str =
    "DATABASE DB DRIVER ENABLED FILE ID IMAGE LABEL MODE PATH PORT PREFIX PROTOCOL PROVIDER QUEUE SCHEME TOPIC TYPE";
/// Suffixes that mark a value as an address, even if it matches nothing in the files.
const ADDRESSES: &str = "ADDR ADDRESS ADDRESSES BROKERS CONNECTION CONNECTIONSTRING DATASOURCE DSN ENDPOINT HOST \
    HOSTNAME HOSTS PGHOST SERVER SERVERS STRING URI URIS URL URLS";
/// Generic words that do not identify the service behind an address.
const GENERIC: &str = "APP APPLICATION BASE DEFAULT EXT EXTERNAL HOME HTTP HTTPS MAIN MY UI WEB";

/// Maps words in a setting's name to the data store engines that they suggest.
const STORES: [(&str, &[Engine]); 9] = [
    ("POSTGRES POSTGRESQL POSTGRESDB PG PGHOST", &[Engine::PostgreSql]),
    ("MYSQL MARIADB", &[Engine::MySql]),
    ("MONGO MONGODB", &[Engine::MongoDb]),
    ("REDIS VALKEY", &[Engine::Redis]),
    ("MEMCACHE MEMCACHED", &[Engine::Memcached]),
    ("AMQP RABBIT RABBITMQ", &[Engine::RabbitMq]),
    ("KAFKA", &[Engine::Kafka]),
    ("CACHE", &[Engine::Redis, Engine::Memcached]),
    ("DATABASE DATASOURCE DB JDBC SQL", &[Engine::PostgreSql, Engine::MySql, Engine::MongoDb, Engine::OtherDatabase]),
];

/// A name as upper-case words: `--redisHost` and `redis.host` are both `REDIS`, `HOST`.
#[derive(Clone, Debug, Default)]
pub(super) struct Name {
    pub(super) words: Vec<String>,
}

impl Name {
    pub(super) fn new(name: &str) -> Name {
        let mut words = Vec::new();
        let mut previous = '_';
        for letter in name.chars() {
            if letter.is_ascii_alphanumeric() {
                if !previous.is_ascii_alphanumeric() || (previous.is_ascii_lowercase() && letter.is_ascii_uppercase()) {
                    words.push(String::new());
                }
                words.last_mut().into_iter().for_each(|word| word.push(letter.to_ascii_uppercase()));
            }
            previous = letter;
        }
        Name { words }
    }

    /// Whether the name contains one of the space-separated `terms`. A term is one word, or two words joined by `_`.
    pub(super) fn has(&self, terms: &str) -> bool {
        terms.split(' ').any(|term| match term.split_once('_') {
            Some((first, second)) => self.words.windows(2).any(|pair| pair[0] == first && pair[1] == second),
            None => self.words.iter().any(|word| word == term),
        })
    }

    fn ends_with(&self, terms: &str) -> bool {
        self.words.last().is_some_and(|last| is_one_of(last, terms))
    }

    pub(super) fn is_credential(&self) -> bool {
        self.ends_with(CREDENTIALS)
    }

    /// Whether this setting's name shows that the process never connects to the address in its value.
    pub(super) fn is_not_called(&self) -> bool {
        // Exempt names such as `PUBLIC_API_ADDR`, where `PUBLIC` is part of the called service's name.
        let names_service = self.has("PUBLIC_API") && !self.has("NEXT_PUBLIC NUXT_PUBLIC EXPO_PUBLIC URL");
        (self.has(NOT_CALLED) && !names_service) || self.ends_with("IMAGE ORIGIN") || self.is_credential()
    }

    pub(super) fn is_telemetry(&self) -> bool {
        self.has(TELEMETRY)
    }

    /// Whether a setting with this name can hold a bare host name, with no scheme or port.
    pub(super) fn holds_host(&self) -> bool {
        let is_name = self.ends_with("NAME") && !self.has("HOST_NAME");
        let has_part = self.words.iter().any(|word| HOLDS_HOST.iter().any(|part| word.contains(part)));
        (has_part || self.words == ["H"] || self.ends_with("SOURCE") || self.ends_with("NODES SERVICE TARGET"))
            && !is_name
            && !self.ends_with(ATTRIBUTES)
    }

    pub(super) fn is_address(&self) -> bool {
        self.ends_with(ADDRESSES)
    }

    /// Whether this names a connection setting, such as `REDIS_PASSWORD`.
    pub(super) fn is_connection_setting(&self) -> bool {
        self.is_address() || self.is_credential() || self.ends_with("DATABASE DB NAME PORT")
    }

    /// The words that identify the service behind the address.
    fn subject(&self) -> impl Iterator<Item = &String> {
        self.words.iter().filter(|word| !is_one_of(word, GENERIC) && !is_one_of(word, ADDRESSES))
    }

    /// Whether an external host in a variable with this name counts as a dependency.
    pub(super) fn is_dependency(&self) -> bool {
        !self.has(NOT_A_DEPENDENCY) && (self.subject().next().is_some() || !self.engines().is_empty())
    }

    /// Whether the variable holds the address of `workload` itself, such as `GITEA_URL` in a workload named `gitea`.
    pub(super) fn is_about(&self, workload: &Name) -> bool {
        self.subject().all(|word| workload.words.contains(word))
    }

    /// Whether this is a typical name for a client-facing service.
    pub(super) fn is_front(&self) -> bool {
        self.has("EDGE FRONT FRONTEND GATEWAY PORTAL PROXY PUBLIC UI WEB WWW")
    }

    /// Whether this is a typical name for a configuration server or a service registry.
    pub(super) fn is_bootstrap(&self) -> bool {
        matches!(self.stem()[..], ["CONFIG" | "CONFIGSERVER" | "DISCOVERY" | "REGISTRY"])
    }

    /// The store engines that the name suggests, if any.
    pub(super) fn engines(&self) -> &'static [Engine] {
        STORES.iter().find(|(terms, _)| self.has(terms)).map_or(&[], |(_, engines)| engines)
    }

    /// Strips words for the kind of workload from the name, so that `carts-db` and `carts-service` both give `CART`.
    pub(super) fn stem(&self) -> Vec<&str> {
        let is_kind = |word: &str| {
            is_one_of(word, "API APP DEPLOYMENT HEADLESS MASTER PRIMARY SERVER SERVICE STORE SVC V1 V2 V3")
                || STORES.iter().any(|(terms, _)| is_one_of(word, terms))
        };
        let words = self.words.iter().filter(|word| !is_kind(word));
        words.map(|word| word.trim_end_matches("SERVICE").trim_end_matches('S')).collect()
    }
}

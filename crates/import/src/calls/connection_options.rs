//! Recognises the options that decide whether a connection works by their names.

use super::address_setting_names::Name;
use crate::system::{Engine, Workload, is_one_of};

const ALLOWLISTS: &str = "ALLOWED_HOSTS ALLOWED_ORIGIN ALLOW_ORIGIN CORS_ORIGIN ORIGINS ORIGIN_WHITELIST \
    TRUSTED_DOMAINS TRUSTED_HOSTS";
/// The settings of an outgoing proxy. Java's begin with the `D` of `-Dhttp.proxyHost`.
const PROXIES: &str = "ALL_PROXY HTTP_PROXY HTTPS_PROXY DHTTP_PROXY DHTTPS_PROXY DSOCKS_PROXY NO_PROXY NON_PROXY";
/// The options of a session that need no context.
const OF_SESSION: &str = "DBNAME DBUSER PGDATABASE PGSSLMODE PGUSER SSLMODE";
/// The endings that name an option of a session if the words before them name a data store or a connection.
const OF_STORE: &str = "AUTH_SOURCE CATALOG DATABASE DB ENCRYPT NAME REPLICA_SET \
    SASL_MECHANISM SCHEMA SECURITY_PROTOCOL SSL SSL_ENABLED SSL_MODE TLS TLS_ENABLED UID USER USERNAME USER_ID VHOST";
/// The endings of names that select nothing on the server, or that are compared as addresses.
const LABELS: &str = "APP_NAME APPLICATION_NAME CACHE_NAME CLIENT_NAME CONTAINER_NAME HOST_NAME POOL_NAME";
/// The endings of the settings for where a server listens.
const LISTENING: &str = "ADDR ADDRESS ADDRESSES B BIND HOST HOSTNAME LISTEN P PORT PORTS URLS";
/// The words that can precede such an ending without naming another server.
const OWN_SERVER: &str =
    "APP ASPNETCORE BIND DSERVER FLASK GRPC GUNICORN HTTP HTTPS LISTEN QUARKUS RUN SERVER UVICORN WEB";

/// The server whose own address a setting gives.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Listening {
    /// The main server, as in `SERVER_PORT`.
    Main,
    /// A server that often runs beside the main one, as in `GRPC_PORT`.
    Additional,
}

impl Listening {
    pub(crate) fn of(name: &str, workload: &Workload) -> Option<Listening> {
        // Clients read `PGPORT` too.
        if name == "PGPORT" {
            return (workload.application.store.as_ref()?.engine == Engine::PostgreSql).then_some(Listening::Main);
        }
        let name = Name::new(name);
        let (last, rest) = name.words.split_last()?;
        let is_own = |word: &String| is_one_of(word, OWN_SERVER) || Name::new(&workload.name).words.contains(word);
        let server = if name.has("GRPC HTTPS") { Listening::Additional } else { Listening::Main };
        (is_one_of(last, LISTENING) && rest.iter().all(is_own)).then_some(server)
    }
}

/// A kind of option that can break a connection without changing its address.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ConnectionOption {
    /// The database, user or TLS mode that a client asks a data store for.
    Session,
    /// The proxy for outgoing requests, or the hosts that bypass it.
    Proxy,
    /// The address that a server tells its clients to use.
    Advertised,
    /// A list of hosts to which entries can safely be added.
    Allowlist,
}

impl ConnectionOption {
    pub(crate) fn of(name: &str) -> Option<ConnectionOption> {
        let name = Name::new(name);
        let ends_with = |terms: &str| {
            let is_end = |term: &str| {
                let mut words = name.words.iter().rev();
                term.rsplit('_').all(|part| words.next().is_some_and(|word| word == part))
            };
            terms.split(' ').any(is_end)
        };
        // The last word is no context: `POSTGRES_DB` names a database, but `MIGRATE_DB` does not.
        let names_store = || {
            let context = Name { words: name.words[..name.words.len().max(2) - 1].to_vec() };
            !context.engines().is_empty() || context.has("BROKER CONN CONNECTION DSN")
        };
        let kind = if ends_with(ALLOWLISTS) {
            ConnectionOption::Allowlist
        } else if name.has(PROXIES) && ends_with("PROXY HOST HOSTS PORT") {
            ConnectionOption::Proxy
        } else if name.has("ADVERTISE ADVERTISED ANNOUNCE") && (name.holds_host() || ends_with("IP LISTENERS PORT")) {
            ConnectionOption::Advertised
        } else if ends_with(OF_SESSION) || ends_with(OF_STORE) && !ends_with(LABELS) && names_store() {
            ConnectionOption::Session
        } else {
            return None;
        };
        (!name.is_telemetry()).then_some(kind)
    }

    /// Whether `value` has the same effect as omitting the option `name`.
    pub(crate) fn is_default(self, name: &str, value: &str) -> bool {
        let name = Name::new(name);
        match (self, value.to_ascii_lowercase().as_str()) {
            (_, "") | (ConnectionOption::Allowlist, "false") => true,
            (ConnectionOption::Session, "0") => name.has("REDIS VALKEY") && name.has("DB DATABASE"),
            _ => false,
        }
    }
}

//! Interprets the spans of database and cache clients, and of their connection pools.

use sim_core::rng::{hash_name, hash_words};

use super::convert::RawSpan;
use super::span_names::shorten;
use super::{DatabaseAction, Kind, Protocol, StoreKind};

const CACHES: [&str; 8] = ["redis", "valkey", "memcached", "memcache", "keydb", "dragonfly", "hazelcast", "ehcache"];
const DATABASES: [&str; 6] = ["mysql", "mariadb", "postgres", "postgresql", "mongodb", "cassandra"];

/// The commands of SQL, MongoDB, DynamoDB, Elasticsearch, Redis and Memcached that change data.
const WRITES: &str = "INSERT UPDATE DELETE MERGE UPSERT REPLACE CREATE ALTER DROP TRUNCATE COPY INSERTONE INSERTMANY \
    UPDATEONE UPDATEMANY DELETEONE DELETEMANY FINDANDMODIFY FINDONEANDUPDATE BULKWRITE SAVE PUTITEM UPDATEITEM \
    DELETEITEM BATCHWRITEITEM TRANSACTWRITEITEMS INDEX BULK SETEX PSETEX SETNX MSET GETSET GETDEL DEL UNLINK INCR \
    INCRBY INCRBYFLOAT DECR DECRBY EXPIRE PEXPIRE EXPIREAT APPEND PREPEND HSET HMSET HSETNX HDEL HINCRBY LPUSH RPUSH \
    LPOP RPOP LREM LTRIM SADD SREM SPOP ZADD ZREM ZINCRBY XADD PFADD ADD CAS TOUCH SET_MULTI SET_MANY";

/// Only this many bytes of a database statement are parsed.
const MAX_STATEMENT: usize = 4_096;

/// Whether a span covers the iteration over the rows of a query that has its own span, as in Go's otelsql.
pub(super) fn is_result_iteration(name: &str) -> bool {
    name == "sql.rows"
}

pub(super) fn protocol(raw: &RawSpan<'_>) -> Option<Protocol> {
    let attributes = &raw.attributes;
    let mut system = attributes.text(&["db.system.name", "db.system", "db.type"]);
    if system.is_empty() && attributes.has(&["cassandra.query", "cassandra.keyspace"]) {
        system = "cassandra".into();
    }
    if system.is_empty() && raw.kind == Kind::Client && !attributes.has(&["http.method", "http.request.method"]) {
        // Fall back to `peer.service`, the only place where Zipkin's instrumentations name the database system.
        let peer = attributes.text(&["peer.service"]);
        if CACHES.contains(&&*peer) || DATABASES.contains(&&*peer) {
            system = peer;
        }
    }
    let text = attributes.text(&["db.query.text", "db.statement", "sql.query", "cassandra.query"]);
    let operation = attributes.text(&["db.operation.name", "db.operation"]);
    let is_pool = matches!(&*raw.name, "pool.acquire" | "pg-pool.connect") || raw.name.ends_with(".getConnection");
    let is_otelsql = ["sql.conn", "sql.tx.", "sql.stmt."].iter().any(|prefix| raw.name.starts_with(prefix));
    if system.is_empty() && text.is_empty() && operation.is_empty() && !is_pool && !is_otelsql {
        return None;
    }
    let system = shorten(&system).to_ascii_lowercase();
    let store = if CACHES.contains(&&*system) { StoreKind::Cache } else { StoreKind::Database };
    let text = text[..text.floor_char_boundary(MAX_STATEMENT)].trim().to_ascii_uppercase();
    let keywords = words(&text);
    let name = shorten(&raw.name).to_ascii_uppercase();
    // Extract the command from the span name, such as CONNECT from `pg-pool.connect` or SELECT from `SELECT
    // shop.orders`.
    let in_name = name.split(' ').next().and_then(|word| word.rsplit(['.', ':', '-']).next()).unwrap_or_default();
    let operation = shorten(&operation).to_ascii_uppercase();
    let in_statement = keywords.first().copied().filter(|_| !text.starts_with(['{', '[']));
    let verb = match in_name {
        "PREPARE" => in_name,
        _ if is_sql(in_statement) => in_statement.unwrap_or_default(),
        _ => operation.split_whitespace().next().or(in_statement).unwrap_or(in_name),
    };
    let (action, statement) = match store {
        _ if text.is_empty() && matches!(in_name, "CONNECT" | "ACQUIRE" | "GETCONNECTION" | "DIAL" | "CHECKOUT") => {
            (DatabaseAction::Checkout, 0)
        }
        StoreKind::Cache if verb == "SET" || is_write(verb) => (DatabaseAction::Write, command_hash(&text)),
        StoreKind::Cache => (DatabaseAction::Read, command_hash(&text)),
        StoreKind::Database => (action(verb, &keywords), hash(&keywords)),
    };
    Some(Protocol::Database { system, store, verb: shorten(verb), action, statement })
}

/// Whether `word` is a keyword that starts an SQL statement. Such a keyword is preferred to the `db.operation`
/// attribute, which can be a method name.
fn is_sql(word: Option<&str>) -> bool {
    matches!(word, Some("SELECT" | "INSERT" | "UPDATE" | "DELETE" | "WITH" | "BEGIN" | "COMMIT" | "ROLLBACK"))
}

fn is_write(verb: &str) -> bool {
    !matches!(verb, "SELECT" | "GET") && WRITES.split(' ').any(|write| write == verb)
}

fn action(verb: &str, words: &[&str]) -> DatabaseAction {
    let changes_data = |pair: &[&str]| matches!(pair[1], "INSERT" | "UPDATE" | "DELETE") && pair[0] != "FOR";
    match (verb, words) {
        ("BEGIN", [_, _, .., "END"]) => DatabaseAction::Read,
        ("BEGIN" | "BEGIN_TX" | "START_TRANSACTION", _) | (_, ["START", "TRANSACTION", ..]) => DatabaseAction::Begin,
        // Do not treat a rollback to a savepoint as the end of the transaction, which stays open.
        ("ROLLBACK", _) if words.contains(&"TO") => DatabaseAction::Read,
        ("COMMIT" | "ROLLBACK" | "END" | "ABORT" | "COMMITTRANSACTION" | "ABORTTRANSACTION", _) => DatabaseAction::End,
        ("RESET_SESSION", _)
        | (_, ["DISCARD" | "RESET", "ALL", ..] | ["SELECT", "PG_ADVISORY_UNLOCK_ALL", ..] | [.., "RESET", "ALL"])
        | (_, [.., "SP_RESET_CONNECTION"]) => DatabaseAction::Release,
        ("WITH", _) if words.windows(2).any(changes_data) => DatabaseAction::Write,
        _ if is_write(verb) => DatabaseAction::Write,
        _ => DatabaseAction::Read,
    }
}

/// Extracts the keywords and names of a database statement in upper case, without comments, literals, bind parameters
/// and numeric suffixes. For a JSON statement, it extracts the keys.
fn words(text: &str) -> Vec<&str> {
    let is_json = text.starts_with(['{', '[']);
    let is_letter = |byte: &u8| byte.is_ascii_alphanumeric() || *byte == b'_' || !byte.is_ascii();
    let mut words = Vec::new();
    let mut rest = text;
    while !rest.is_empty() {
        let until = |end: &str, from: usize| rest[from..].find(end).map_or(rest.len(), |at| from + at + end.len());
        let word_end = |from: usize| from + rest.as_bytes()[from..].iter().take_while(|byte| is_letter(byte)).count();
        let length = match rest.as_bytes() {
            [quote @ (b'"' | b'\''), ..] if is_json => {
                let length = until(if *quote == b'"' { "\"" } else { "'" }, 1);
                words.extend(rest[length..].trim_start().starts_with(':').then(|| &rest[..length]));
                length
            }
            [b'\'', ..] => until("'", 1),
            [b'/', b'*', ..] => until("*/", 2),
            [b'-', b'-', ..] => until("\n", 2),
            [b'%', b'(', ..] => until(")S", 2),
            [b'%' | b'$' | b':' | b'@' | b'0'..=b'9', ..] => word_end(1),
            [first, ..] if is_letter(first) => {
                let length = word_end(0);
                let word = rest[..length].trim_end_matches(|letter: char| letter.is_ascii_digit());
                words.extend((!matches!(word, "NULL" | "TRUE" | "FALSE")).then_some(word));
                length
            }
            _ => 1,
        };
        rest = &rest[length..];
    }
    words
}

fn hash(words: &[&str]) -> u64 {
    words.iter().fold(0, |hash, word| hash_words(&[hash, hash_name(word)]))
}

/// A hash of a cache command and of the prefix of its key, such as `GET cart` for `GET cart:17`.
fn command_hash(text: &str) -> u64 {
    let mut parts = text.split_whitespace();
    let Some(command) = parts.next() else { return 0 };
    let prefix = parts.next().and_then(|key| key.split_once(':')).map_or("", |(prefix, _)| prefix);
    hash(&[command, if prefix.contains(|letter: char| letter.is_ascii_digit()) { "" } else { prefix }])
}

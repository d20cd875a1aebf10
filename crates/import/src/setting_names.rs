//! Tells the names of resilience settings, such as `DB_POOL_SIZE`, from others, such as `BANNER_TEXT`, by their words.

/// The beginnings of the words that name a resilience setting anywhere.
pub(crate) const SETTINGS: &str = "timeout deadline retry retries backoff attempts pool limit ratelimit throttl concurren worker thread \
    processes conns connections maxconn backlog prefetch circuit breaker bulkhead keepalive grace shutdown drain harakiri \
    memory maxmemory mem heap xmx xms maxram cpu gomax gomemlimit replica instances partitions insync acks autocommit autoscal \
    maxrequests inflight maxchildren maxclients queuesize upstream failover evict disruption health probe weight delay sticky affinity";
/// The endings of the names of variables that hold an address, a name or a credential.
const IDENTIFIERS: &str =
    "url uri host hostname port name id key token secret password user username path dir arn bucket";

/// The words of `text`, in lower case. `maxIdleConns` and `MAX_IDLE_CONNS` both have three.
fn words(text: &str) -> Vec<String> {
    let mut spaced = String::new();
    let mut is_after_lower = false;
    for letter in text.chars() {
        spaced.extend((letter.is_uppercase() && is_after_lower).then_some(' '));
        spaced.push(if letter.is_alphabetic() { letter.to_ascii_lowercase() } else { ' ' });
        is_after_lower = letter.is_lowercase();
    }
    spaced.split_whitespace().map(str::to_owned).collect()
}

/// Whether a word of `text`, alone or joined with those after it, begins with one of `stems`. A stem of three letters must
/// be the whole word.
pub(crate) fn mentions(text: &str, stems: &str) -> bool {
    let words = words(text);
    (0..words.len()).any(|at| {
        let joined = words[at..words.len().min(at + 3)].concat();
        stems.split_whitespace().any(|stem| if stem.len() <= 3 { words[at] == stem } else { joined.starts_with(stem) })
    })
}

/// Whether `text` is the name of something that holds an address, a name or a credential.
pub(crate) fn is_identifier(text: &str) -> bool {
    !text.contains(char::is_whitespace)
        && words(text).last().is_some_and(|last| IDENTIFIERS.split_whitespace().any(|own| own == last))
}

/// Whether a line of a file, or the name of a variable or an option, names a resilience setting.
pub(crate) fn names_setting(text: &str) -> bool {
    !is_identifier(text) && !text.trim_start().starts_with('#') && mentions(text, SETTINGS)
}

//! An application's client settings, as read from environment variables such as `STOCK_TIMEOUT_MS`.

use crate::value_origin::Origin;

/// Generic words in a variable's name, which are ignored when working out which dependency it configures.
const FILLERS: &str = "ADDR ADDRESS API BASE CALL CLIENT COMMAND CONNECTIONSTRING DEFAULT DSN ENDPOINT GRPC HOST \
    HOSTNAME HTTP QUERY READ REQUEST RESPONSE RPC SERVICE SOCKET STATEMENT SVC URI URL";
/// An environment variable whose name ends with one of these words holds an address.
const ADDRESSES: &str = "ADDR ADDRESS DSN ENDPOINT HOST HOSTNAME URI URL";

/// The client option that an environment variable sets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClientOption {
    /// The timeout of each attempt.
    Timeout,
    /// The number of attempts after the first.
    Retries,
    /// The total number of attempts.
    Attempts,
    /// The initial delay of an exponential backoff.
    Backoff,
    /// The wait before each retry.
    RetryDelay,
    BackoffMax,
    PoolSize,
    PoolTimeout,
}

/// A client setting that was read from one environment variable.
#[derive(Clone, Debug)]
pub(crate) struct ClientSetting {
    pub(crate) option: ClientOption,
    /// The [words] that precede the option in the variable's name, such as `STOCK` in `STOCK_TIMEOUT_MS`.
    pub(crate) prefix: Vec<String>,
    /// Whether this is the default for calls to services that have no setting of their own.
    pub(crate) is_general: bool,
    /// A count, or a time in seconds.
    pub(crate) value: f64,
    /// The variable's source position, and any guesses made when interpreting it.
    pub(crate) origins: Vec<Origin>,
}

/// The client settings of a process.
#[derive(Clone, Debug, Default)]
pub(crate) struct Clients(pub(crate) Vec<ClientSetting>);

/// What a client connects to.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ClientTarget<'a> {
    /// The variable that holds the dependency's address.
    pub(crate) variable: &'a str,
    /// Other names by which variables may refer to the dependency, the most specific first.
    pub(crate) names: &'a [&'a str],
    pub(crate) is_store: bool,
}

impl Clients {
    /// Finds the most specific setting for `target`, among those that set one of `options`.
    pub(crate) fn find(&self, options: &[ClientOption], target: ClientTarget<'_>) -> Option<&ClientSetting> {
        let all = || self.0.iter().filter(|setting| options.contains(&setting.option));
        all().next()?;
        let prefix = address_prefix(target.variable);
        let by_prefix = all().find(|setting| prefix.as_ref() == Some(&setting.prefix));
        let by_name = |name: &&str| {
            let words = words(name);
            subject(&words).next()?;
            all().find(|setting| subject(&setting.prefix).eq(subject(&words)))
        };
        let is_pool_timeout = options == [ClientOption::PoolTimeout];
        by_prefix
            .or_else(|| [target.variable].iter().chain(target.names).find_map(by_name))
            .or_else(|| all().find(|setting| setting.is_general && !target.is_store))
            .or_else(|| all().find(|setting| is_pool_timeout && setting.prefix.is_empty()))
    }
}

/// Splits a name into upper-case words, and normalises store names such as `PG` to `POSTGRESQL`.
pub(crate) fn words(name: &str) -> Vec<String> {
    let name = name.to_ascii_uppercase().replace("PGPOOL", "PG_POOL").replace("SERVICE", "_SERVICE");
    let word = |word| match word {
        "DATABASE" | "SQL" | "SQLALCHEMY" => "DB",
        "PG" | "PGHOST" | "POSTGRES" => "POSTGRESQL",
        "MARIADB" => "MYSQL",
        "MONGO" => "MONGODB",
        word => word,
    };
    let parts = name.split(|letter: char| !letter.is_ascii_alphanumeric()).filter(|part| !part.is_empty());
    parts.map(|part| word(part).to_owned()).collect()
}

/// The words before `URL` or `HOST` in the name of a variable that holds an address, if there are any.
pub(crate) fn address_prefix(variable: &str) -> Option<Vec<String>> {
    let mut words = words(variable);
    let last = words.pop()?;
    (is_one_of(&last, ADDRESSES) && !words.is_empty()).then_some(words)
}

/// Filters out generic words such as `URL`, leaving the words that identify a dependency.
pub(crate) fn subject(words: &[String]) -> impl Iterator<Item = &String> {
    words.iter().filter(|word| !is_one_of(word, FILLERS))
}

pub(crate) fn is_one_of(word: &str, terms: &str) -> bool {
    terms.split(' ').any(|term| term == word)
}

//! Formats the name and value of an omitted field, redacting anything that could be a secret.
//!
//! A secret can be short and can be under any key, so a value is hidden unless it is known to be a setting. The safe
//! values are amounts with a unit, numbers below 100, larger numbers in a field that is named after a quantity, and the
//! keywords of the imported formats. No value is shown for a field whose name suggests a credential.

use std::sync::LazyLock;

use crate::yaml::{Node, Value, shown_key};

pub(crate) const HIDDEN: &str = "...";
/// A YAML block with more values than this is not shown in the import report.
const VALUES_MAX: usize = 40;
const CREDENTIALS: &str = "secret passw pass] pwd token key credential auth salt pin";
/// A field whose name ends in one of these words, or its plural, holds a quantity, so large numbers in it are not
/// redacted.
const QUANTITIES: &str = "timeout second sec milli _ms interval period delay deadline duration ttl time limit size \
    length count replica weight percent percentage port status codes conn connection client request pool thread worker \
    processes concurrency retries attempt threshold target burst rate rps backlog share quota cpu memory nofile nproc \
    soft hard prefetch keepalive priority page return partition buffer byte utilization";
const UNITS: &str = "% ms s m h d k g ki mi gi kb mb gb r/s r/m xx m0s m30s min";
/// The values of enumerations in Kubernetes, its common controllers, Compose and the proxies.
const KEYWORDS: &str = "true false on off yes no none auto always never enabled disabled default error timeout \
    OnFailure IfNotPresent ClientIP Local Cluster ClusterIP NodePort LoadBalancer PreferClose PreferSameZone \
    PreferSameNode TCP UDP HTTP HTTPS HTTP2 GRPC TLS Ingress Egress Exists DoesNotExist Equal In NotIn NoSchedule \
    NoExecute PreferNoSchedule DoNotSchedule ScheduleAnyway Honor Ignore Recreate RollingUpdate OnDelete Parallel \
    OrderedReady Retain Delete AlwaysAllow IfHealthyBudget Pods Percent Resource ContainerResource External Object \
    Utilization Value AverageValue Max Min Initial cpu memory cron Deployment StatefulSet DaemonSet Rollout Service \
    Secret ConfigMap ROUND_ROBIN LEAST_REQUEST LEAST_CONN RANDOM PASSTHROUGH ISTIO_MUTUAL MUTUAL SIMPLE DISABLE STRICT \
    PERMISSIVE REGISTRY_ONLY ALLOW_ANY ALLOW DENY Cookie Header Exact Prefix PathPrefix RequestMirror RequestRedirect \
    URLRewrite ewma ip instance host bridge global replicated vip dnsrr any pause continue rollback start-first \
    stop-first SIGTERM SIGINT SIGQUIT SIGKILL SIGHUP SIGWINCH SIGUSR1 SIGUSR2 noeviction gevent eventlet gthread sync";
/// Values longer than this cannot be keywords, so they are redacted without a lookup.
const KEYWORD_LENGTH_MAX: usize = 24;
/// Numbers with more characters than this are always redacted.
const NUMBER_LENGTH_MAX: usize = 10;
/// A number with more digits than this is redacted, unless it has a unit or its field's name suggests a quantity.
const SMALL_NUMBER_DIGITS: usize = 2;

/// Formats the value at `path` as redacted inline YAML. Returns `None` if no part of it is safe to show.
pub(crate) fn node(node: &Node, path: &str) -> Option<String> {
    let mut text = String::new();
    let mut shown = false;
    let mut left = VALUES_MAX;
    write(node, path, &mut text, &mut shown, &mut left)?;
    shown.then_some(text)
}

fn write(node: &Node, path: &str, text: &mut String, shown: &mut bool, left: &mut usize) -> Option<()> {
    match &node.value {
        Value::Null => text.push_str("null"),
        Value::Plain(value) => {
            *left = left.checked_sub(1)?;
            let value = word(value, path);
            *shown |= value != HIDDEN;
            text.push_str(value);
        }
        Value::List(items) => {
            text.push('[');
            for (index, item) in items.iter().enumerate() {
                text.push_str(if index == 0 { "" } else { ", " });
                write(item, &format!("{path}[{}]", item.key("name").peek().unwrap_or_default()), text, shown, left)?;
            }
            text.push(']');
        }
        Value::Map(entries) => {
            text.push('{');
            for (index, (name, value)) in entries.iter().enumerate() {
                text.extend([if index == 0 { "" } else { ", " }, shown_key(name), ": "]);
                write(value, &format!("{path}.{name}"), text, shown, left)?;
            }
            text.push('}');
        }
    }
    Some(())
}

/// Whether `value` is a keyword, an amount with a unit or a number below 100.
pub(crate) fn is_amount_or_keyword(value: &str) -> bool {
    word(value, "") != HIDDEN
}

/// Returns `value` if it is safe to show at `path`, or else [`HIDDEN`].
pub(super) fn word<'a>(value: &'a str, path: &str) -> &'a str {
    // Split the word lists once and cache them, because this function runs for every imported setting.
    static LISTS: LazyLock<[Vec<&str>; 4]> =
        LazyLock::new(|| [KEYWORDS, UNITS, QUANTITIES, CREDENTIALS].map(|list| list.split(' ').collect()));
    let [keywords, units, quantities, credentials] = &*LISTS;
    let is_among = |list: &[&str], word: &str| list.iter().any(|known| known.eq_ignore_ascii_case(word));
    let unit = value.trim_start_matches(|c: char| c.is_ascii_digit() || c == '.');
    let number = &value[..value.len() - unit.len()];
    let is_known = match number.len() {
        0 => value.len() <= KEYWORD_LENGTH_MAX && is_among(keywords, value),
        length => {
            length <= NUMBER_LENGTH_MAX && number.matches('.').count() < 2 && (unit.is_empty() || is_among(units, unit))
        }
    };
    if !is_known {
        return HIDDEN;
    }
    // Remove "mapping" and "admin" from the path, so that they do not match the credential word `pin` and the quantity
    // word `min`.
    let path = path.to_ascii_lowercase().replace("mapping", "").replace("admin", "");
    let names = |path: &str, list: &[&str]| list.iter().any(|word| path.contains(word));
    // Always redact a positional argument such as `args[3]`: it has no name that shows whether it is safe.
    let is_anonymous = names(&path, &["args", "command", "entrypoint"]) && !path.starts_with("args[--");
    let is_large = unit.is_empty() && number.split('.').next().is_some_and(|whole| whole.len() > SMALL_NUMBER_DIGITS);
    // Find the field's name, which is the last path segment. If that segment is `value`, as for a variable or a metric,
    // use the segment before it.
    let name = path.trim_end_matches(".value").rsplit('.').next().unwrap_or_default();
    let name = name.trim_end_matches(|c: char| !c.is_ascii_alphabetic());
    let ends_with = |word: &str| name.ends_with(word) || name.trim_end_matches('s').ends_with(word);
    let is_quantity = || names(name, &["max", "min"]) || quantities.iter().copied().any(ends_with);
    if names(&path, credentials) || is_anonymous || is_large && !is_quantity() { HIDDEN } else { value }
}

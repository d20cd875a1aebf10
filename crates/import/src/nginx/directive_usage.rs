//! Records in the import ledger whether each nginx directive and parameter was used.

use super::proxy_pass::FAMILIES;
use crate::proxy::directive::{Directive, Recorder, Usage, Word, printable};

/// Blocks that only group other directives.
const STRUCTURE: [&str; 6] = ["events", "http", "stream", "upstream", "server", "location"];
/// Directives that take named parameters, such as `weight=5` in `server`.
const PARAMETERISED: [&str; 7] =
    ["server", "listen", "keepalive", "limit_req", "limit_req_zone", "limit_conn_zone", "random"];
/// The supported nginx directives that nested blocks inherit. They are never reported as unmodelled: if the importer
/// has not read one, then it is overridden or applies to no request.
const INHERITED: &str = "error_page recursive_error_pages limit_req limit_req_zone limit_req_status limit_req_dry_run \
    limit_conn limit_conn_zone limit_conn_status limit_conn_dry_run auth_request proxy_timeout";
/// Like `INHERITED`, but for directives that take a module prefix such as `proxy_`. They too are never reported as
/// unmodelled.
const INHERITED_IN_FAMILY: &str = "connect_timeout read_timeout next_upstream next_upstream_tries \
    next_upstream_timeout intercept_errors http_version keep_conn cache cache_path cache_valid cache_lock \
    cache_lock_timeout cache_use_stale cache_background_update";

/// Records each directive in `block`, and in its nested blocks, in the import ledger.
pub(super) fn block(block: &Directive, recorder: &mut Recorder<'_>) {
    for directive in block.inner() {
        let is_structure = directive.block.is_some() && STRUCTURE.contains(&directive.name());
        if !is_structure || directive.head.usage() > Usage::Accepted {
            record(directive, recorder);
        }
        if is_structure && directive.head.usage() <= Usage::Setting {
            self::block(directive, recorder);
        }
    }
}

fn record(directive: &Directive, recorder: &mut Recorder<'_>) {
    let name = printable(directive.name());
    let head = &directive.head;
    let is_swallowed = |word: &Word| word.location.line() > head.location.line() && is_pass(&word.text);
    if directive.arguments.iter().any(is_swallowed) {
        head.mark(Usage::Invalid("missing semicolon at the end of the directive"));
    }
    if head.usage() == Usage::Unread && is_inherited(name) {
        return;
    }
    recorder.record(head, name, if directive.arguments.len() == 1 { directive.first() } else { "" });
    let has_parameters = PARAMETERISED.contains(&name) && matches!(head.usage(), Usage::Accepted | Usage::Setting);
    for (index, word) in directive.arguments.iter().enumerate() {
        if word.usage() != Usage::Unread || (has_parameters && index > 0) {
            let (parameter, value) = word.text.split_once('=').unwrap_or((&word.text, ""));
            recorder.record(word, &format!("{name}.{}", printable(parameter)), value);
        }
    }
}

pub(super) fn is_pass(name: &str) -> bool {
    name.strip_suffix("_pass").is_some_and(|family| FAMILIES.contains(&family))
}

fn is_inherited(name: &str) -> bool {
    let is_in = |names: &str, name: &str| names.split(' ').any(|known| known == name);
    let in_family = name.split_once('_').filter(|(family, _)| FAMILIES.contains(family));
    is_in(INHERITED, name) || in_family.is_some_and(|(_, setting)| is_in(INHERITED_IN_FAMILY, setting))
}

//! Reads `error_page` directives, to find the errors that a location replaces with a successful response.
//!
//! nginx's own errors are 502 (no connection or no server) and 504 (timeout). An upstream server's response is replaced
//! only if `proxy_intercept_errors` is on. The client still gets an error unless the directive has `=`, or `=CODE` with
//! a 2xx status.
//!
//! Source: nginx 1.31, `ngx_http_send_error_page` and `ngx_http_upstream_intercept_errors`.

use super::inheritance::Scope;
use super::locations::{Site, returned};
use super::proxy_pass::Context;
use crate::proxy::directive::Directive;
use crate::system::{Failure, Recovery};

/// Parses the status override of an `error_page`, such as `=200`. Returns `Some(None)` for a bare `=`, where the target
/// sets the status.
fn replacement(page: &Directive) -> Option<Option<u16>> {
    page.words().rev().nth(1)?.strip_prefix('=').map(|status| status.parse().ok())
}

fn statuses(page: &Directive) -> impl Iterator<Item = u16> {
    page.words().take(page.arguments.len().saturating_sub(1)).filter_map(|word| word.parse().ok())
}

/// Lists the (original, replacement) status pairs of `error_page ... =CODE` directives, for the public system
/// description.
pub(super) fn replaced(scope: &Scope<'_>) -> Vec<(String, u32)> {
    let pages = scope.list("error_page").into_iter().filter_map(|page| Some((page, replacement(page)??)));
    pages.flat_map(|(page, new)| statuses(page).map(move |status| (status.to_string(), u32::from(new)))).collect()
}

impl<'a> Context<'a, '_> {
    /// Reads a location's `error_page` fallback. Only one fallback target is modelled, so error pages with other
    /// targets are reported as not imported.
    pub(super) fn recovery(&mut self, site: &Site<'a>, scope: &Scope<'a>, family: &str) -> Option<Recovery> {
        let intercepts = scope.is_on(&format!("{family}_intercept_errors"));
        let has_limits = ["limit_req", "limit_conn"].iter().any(|name| !scope.list(name).is_empty());
        let mut recovery = None::<Recovery>;
        let mut seen = Vec::new();
        for page in scope.list("error_page") {
            // Skip statuses that an earlier `error_page` handles, because nginx uses the first match.
            let own: Vec<u16> = statuses(page).filter(|status| !seen.contains(status)).collect();
            seen.extend(&own);
            let on: Vec<Failure> = own.iter().flat_map(|status| failures(*status, intercepts)).collect();
            let is_for_limits = has_limits && own.iter().any(|status| matches!(status, 429 | 503));
            if on.is_empty() && !is_for_limits {
                continue;
            }
            let Some(found) = self.page(site, page, on) else { continue };
            if is_for_limits {
                page.omit("a request that a limit rejects still fails");
            }
            let pool = |recovery: &Recovery| recovery.forward.as_ref().map(|forward| forward.pool);
            match &mut recovery {
                _ if found.on.is_empty() => {}
                Some(first) if pool(first) == pool(&found) => {
                    first.on.extend(found.on);
                    first.origins.extend(found.origins);
                    first.origins.extend(found.forward.into_iter().flat_map(|forward| forward.origins));
                }
                Some(_) => page.omit("a location can have one fallback, so these errors remain"),
                None => recovery = Some(found),
            }
        }
        if let Some(recursive) =
            scope.find("recursive_error_pages").filter(|directive| directive.first() == "on" && recovery.is_some())
        {
            recursive.omit("only the first error page applies");
        }
        recovery
    }

    /// The fallback that one `error_page` provides, or `None` if its response is still an error.
    fn page(&mut self, site: &Site<'a>, page: &Directive, on: Vec<Failure>) -> Option<Recovery> {
        let is_internal = page.last().starts_with(['/', '@']);
        if !is_internal || replacement(page).flatten().is_some_and(|status| (300..400).contains(&status)) {
            page.omit("the client is redirected, and the request counts as failed");
            return None;
        }
        let status = replacement(page)?;
        let target = site.find(page.last());
        let is_failing = target.and_then(|target| returned(target.block())).is_some_and(|(_, status)| status >= 300);
        if is_failing || status.is_some_and(|status| !(200..300).contains(&status)) {
            return None;
        }
        if target.is_none() && page.last().starts_with('@') {
            page.omit("its named location is not in the files");
            return None;
        }
        let mut recovery = Recovery { on, forward: None, origins: vec![page.setting()] };
        if let Some(target) = target.and_then(|target| site.forwarding(target)) {
            let mut forwards = self.forwards(target);
            if forwards.len() != 1 {
                page.omit("its location has no single known address, so these errors remain");
                return None;
            }
            recovery.forward = forwards.pop();
        }
        Some(recovery)
    }
}

/// The failures for which nginx responds with `status` and looks for an error page.
fn failures(status: u16, intercepts: bool) -> impl Iterator<Item = Failure> {
    let own: &[Failure] = match status {
        502 => &[Failure::ConnectionError, Failure::NoReplica],
        504 => &[Failure::Timeout],
        _ => &[],
    };
    own.iter().copied().chain((intercepts && matches!(status, 429 | 500..=599)).then_some(Failure::Status(status)))
}

//! Converts nginx locations to the public [`Route`] summaries. The scenario itself is written from the more detailed
//! `Proxy`.

use super::error_page::replaced;
use super::inheritance::{Scope, TIME};
use super::locations::{Site, pattern, port};
use super::proxy_pass::{authority, pass};
use crate::proxy::directive::Directive;
use crate::proxy::upstream_resolution::host;
use crate::system::{Probe, Retries, Route, Share};

/// Lists the routes of an nginx `server` block. `is_stream` is true if the block is inside `stream` instead of `http`.
pub(super) fn describe(site: &Site<'_>, is_stream: bool) -> Vec<Route> {
    let server = site.server.block();
    if is_stream {
        let route = |split| Route { by: "stream", listen: port(server), split, ..Route::default() };
        return Vec::from_iter(pass(server).and_then(|(pass, _)| split(pass)).map(route));
    }
    site.locations.iter().filter_map(location).collect()
}

fn split(pass: &Directive) -> Option<Vec<Share>> {
    let address = Some(authority(pass.first())).filter(|address| !host(address).contains('$'))?;
    Some(vec![Share { host: address.to_owned(), subset: None, percent: 100.0 }])
}

fn location(scope: &Scope<'_>) -> Option<Route> {
    let (pass, family) = pass(scope.block())?;
    let setting = |name: &str| scope.find(&format!("{family}_{name}"));
    let time = |name: &str| setting(name).map_or(Some(60.0), |directive| TIME.0(directive.first()));
    let words = |directive: &Directive| directive.words().map(str::to_owned).collect::<Vec<_>>();
    let on = setting("next_upstream").map_or_else(|| vec!["error".to_owned(), "timeout".to_owned()], words);
    let attempts = setting("next_upstream_tries").and_then(|directive| directive.first().parse().ok()).unwrap_or(0);
    Some(Route {
        by: "nginx",
        hosts: scope.server().all("server_name").flat_map(words).collect(),
        listen: Some(port(scope.server()).unwrap_or(80)),
        path: Some(pattern(scope.block()).1.to_owned()),
        split: split(pass)?,
        connect_timeout_seconds: time("connect_timeout"),
        send_timeout_seconds: time("send_timeout"),
        read_timeout_seconds: time("read_timeout"),
        retries: Some(Retries { attempts, per_try_timeout_seconds: None, on }),
        on_error: replaced(scope).into_iter().rev().collect(),
        health_check: scope.block().all("health_check").next().map(health_check),
        ..Route::default()
    })
}

fn health_check(check: &Directive) -> Probe {
    let text = |name| check.peek(name).map(|(_, text)| text);
    let count = |name| text(name).and_then(|text| text.parse().ok()).unwrap_or(1);
    Probe {
        how: "http",
        path: Some(text("uri").unwrap_or("/").to_owned()),
        period_seconds: text("interval").and_then(TIME.0).unwrap_or(5.0),
        success_threshold: count("passes"),
        failure_threshold: count("fails"),
        ..Probe::default()
    }
}

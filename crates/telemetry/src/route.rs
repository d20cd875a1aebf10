//! Turns URLs and route patterns into templates, so that logs, traces and metrics name a route in the same way.

/// The path of a URL or route pattern, with `*` for each parameter or identifier: `/products/*` for `/products/17?a=b`,
/// `/products/<int:id>`, `/products/{id}` and `/products/:id`.
pub fn template(address: &str) -> String {
    address.to_owned()
}

/// Whether a request is a health check or a scrape, by its route template and its user agent, which may be empty.
pub fn is_monitoring(_route: &str, _user_agent: &str) -> bool {
    false
}

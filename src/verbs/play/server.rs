//! The HTTP server of `gameday play`. It serves the embedded page assets and one endpoint for session commands.
//!
//! The server listens on loopback only. Every path starts with a random token, which other users of the machine and
//! other sites in the same browser do not know. Cross-site requests are also rejected by their `Origin` header, or by
//! their `Host` header if the site resolves its own name to 127.0.0.1 (DNS rebinding).
//!
//! TLS and remote access are not supported; use `ssh -L`.

use std::net::{Ipv4Addr, TcpListener};
use std::sync::{Arc, mpsc};

use anyhow::{Context, anyhow};
use axum::Router;
use axum::body::Bytes;
use axum::extract::{Request, State};
use axum::http::{HeaderValue, StatusCode, header};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use reports::html::{CHARTS, FONTS};
use serde_json::Value;
use tokio::sync::oneshot;

const SCRIPT: &str = "text/javascript; charset=utf-8";
const STYLE: &str = "text/css; charset=utf-8";
const FILES: [(&str, &str, &[u8]); 11] = [
    ("", "text/html; charset=utf-8", include_bytes!("room.html")),
    ("chart.js", SCRIPT, CHARTS.0.as_bytes()),
    ("map.js", SCRIPT, include_bytes!("map.js")),
    ("controls.js", SCRIPT, include_bytes!("controls.js")),
    ("panels.js", SCRIPT, include_bytes!("panels.js")),
    ("room.js", SCRIPT, include_bytes!("room.js")),
    ("chart.css", STYLE, CHARTS.1.as_bytes()),
    ("map.css", STYLE, include_bytes!("map.css")),
    ("room.css", STYLE, include_bytes!("room.css")),
    ("regular.ttf", "font/ttf", FONTS[0]),
    ("semi-bold.ttf", "font/ttf", FONTS[1]),
];

/// The security headers of every response.
const HEADERS: [(&str, &str); 5] = [
    (
        "content-security-policy",
        "default-src 'self'; img-src data:; object-src 'none'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
    ),
    ("cross-origin-resource-policy", "same-origin"),
    ("referrer-policy", "same-origin"),
    ("x-content-type-options", "nosniff"),
    ("cache-control", "no-store"),
];

/// A request body from the page, and the channel for its response.
type Asked = (Bytes, oneshot::Sender<Value>);

/// Starts the server on its own thread, on a free port if `port` is 0. Returns the page's URL and its requests.
pub(super) fn start(port: u16) -> anyhow::Result<(String, mpsc::Receiver<Asked>)> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port))
        .with_context(|| format!("cannot listen on port {port} (omit --port to use a free port)"))?;
    listener.set_nonblocking(true)?;
    let mut token = [0; 16];
    getrandom::fill(&mut token).map_err(|error| anyhow!("cannot generate a session token: {error}"))?;
    let token = format!("{:032x}", u128::from_le_bytes(token));
    let address = format!("http://{}/{token}/", listener.local_addr()?);

    let (sender, requests) = mpsc::channel();
    let mut router = Router::new().route("/{token}/session", post(ask)).with_state(sender);
    for (name, kind, content) in FILES {
        let file = move || async move { ([(header::CONTENT_TYPE, kind)], content) };
        router = router.route(&format!("/{{token}}/{name}"), get(file));
    }
    let router = router.layer(middleware::from_fn_with_state(Arc::<str>::from(token), guard));
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let serve = async move { axum::serve(tokio::net::TcpListener::from_std(listener)?, router).await };
    std::thread::spawn(move || runtime.block_on(serve));
    Ok((address, requests))
}

async fn ask(State(session): State<mpsc::Sender<Asked>>, body: Bytes) -> Result<Response, StatusCode> {
    let (reply, answer) = oneshot::channel();
    session.send((body, reply)).or(Err(StatusCode::SERVICE_UNAVAILABLE))?;
    let answer = answer.await.or(Err(StatusCode::SERVICE_UNAVAILABLE))?;
    Ok(([(header::CONTENT_TYPE, "application/json")], answer.to_string()).into_response())
}

async fn guard(State(token): State<Arc<str>>, request: Request, next: Next) -> Response {
    let mut response = match is_ours(&request, &token) {
        true => next.run(request).await,
        false => (StatusCode::FORBIDDEN, "Open the URL that `gameday play` printed.\n").into_response(),
    };
    for (name, value) in HEADERS {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}

fn is_ours(request: &Request, token: &str) -> bool {
    let host = request.headers().get(header::HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
    // Accept any port, because an SSH tunnel may use a different one.
    let is_local = matches!(host.split(':').next(), Some("127.0.0.1" | "localhost"));
    let is_same_origin = match request.headers().get(header::ORIGIN) {
        Some(origin) => *origin == format!("http://{host}"),
        None => request.method().is_safe(),
    };
    // Compare in constant time, so that timing does not reveal the token.
    let given = request.uri().path().split('/').nth(1).unwrap_or_default();
    let difference = given.bytes().zip(token.bytes()).fold(0, |all, (one, other)| all | (one ^ other));
    is_local && is_same_origin && given.len() == token.len() && difference == 0
}

//! Prints the libraries' log events on standard error if `RUST_LOG` asks for them.

use anyhow::anyhow;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::prelude::*;

/// Starts logging with the filter in `RUST_LOG`, such as `debug` or `import::calls=trace`.
///
/// # Errors
///
/// If the filter is invalid.
pub(crate) fn start() -> anyhow::Result<()> {
    let Some(filter) = std::env::var("RUST_LOG").ok().filter(|filter| !filter.is_empty()) else { return Ok(()) };
    let targets: Targets = filter.parse().map_err(|error| anyhow!("RUST_LOG={filter} is ignored: {error}"))?;
    let output = tracing_subscriber::fmt::layer().without_time().with_writer(std::io::stderr);
    // Ignore the error, which occurs only if the embedding program has installed its own subscriber. That subscriber
    // then receives the events.
    let _ = tracing_subscriber::registry().with(output).with(targets).try_init();
    Ok(())
}

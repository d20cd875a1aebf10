//! Opens a file or URL in the default browser, with the operating system's launcher.

use std::path::Path;
use std::time::Duration;

use anyhow::Context;

/// How long to wait for a launcher such as `xdg-open` to report that there is no browser. A successful launcher may
/// keep running until the browser exits.
const FAILURE_TIMEOUT: Duration = Duration::from_millis(500);

/// Opens `page`. On Linux, it tries `xdg-open` first, which uses the `BROWSER` environment variable if there is no
/// desktop environment.
///
/// # Errors
///
/// If the system has no launcher, or no browser.
pub(crate) fn open(page: &Path) -> anyhow::Result<()> {
    open::that_detached_with_timeout(page, FAILURE_TIMEOUT).context("cannot start a browser")
}

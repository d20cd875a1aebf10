//! Opens a file or URL in the default browser, with the operating system's launcher.

use std::path::Path;
use std::process::{Command, Stdio};
use std::thread;
use std::time::Duration;

use anyhow::{Context, ensure};

/// The system's opener, and what it wants before the page.
const OPENER: &[&str] = match () {
    () if cfg!(target_os = "macos") => &["open"],
    // The first text in quotes would be the title of a window.
    () if cfg!(windows) => &["cmd", "/C", "start", ""],
    () => &["xdg-open"],
};

/// An opener that finds nobody to show the page gives up within these looks at it; one that has found a browser may
/// stay as long as that is open.
const LOOKS: u32 = 10;
const PAUSE: Duration = Duration::from_millis(50);

/// Opens `page`.
///
/// # Errors
///
/// If the system has no opener, or nothing that shows pages.
pub(crate) fn open(page: &Path) -> anyhow::Result<()> {
    let mut opener = Command::new(OPENER[0]);
    opener.args(&OPENER[1..]).arg(page).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    let mut opener = opener.spawn().with_context(|| format!("cannot start {}", OPENER[0]))?;
    for _ in 0..LOOKS {
        if let Some(status) = opener.try_wait()? {
            ensure!(status.success(), "{} could not start a browser", OPENER[0]);
            break;
        }
        thread::sleep(PAUSE);
    }
    Ok(())
}

//! The files that a command may read.

use std::env;
use std::path::Path;

use anyhow::Context;
use import::layout::Disk;

/// The environment variable with which `gameday mcp` confines an import to its working folder.
pub const BOUNDARY_VARIABLE: &str = "GAMEDAY_MCP_FOLDER";

/// The files that may be read. `gameday mcp` confines them to its working folder.
pub fn disk() -> Disk {
    env::var_os(BOUNDARY_VARIABLE).map(|folder| Disk::confined_to(Path::new(&folder))).unwrap_or_default()
}

/// Fails if one of `paths` leaves its repository through a symbolic link.
pub fn check_links(paths: impl IntoIterator<Item = impl AsRef<Path>>) -> anyhow::Result<()> {
    let disk = Disk::default().staying_in_repositories();
    for path in paths {
        disk.check(path.as_ref()).with_context(|| format!("cannot read {}", path.as_ref().display()))?;
    }
    Ok(())
}

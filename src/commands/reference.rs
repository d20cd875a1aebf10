//! `gameday reference`: writes the generated pages of `docs/reference/` to a folder.

use anyhow::Context;

use crate::args::ReferenceArgs;
use crate::console::Console;
use crate::exit::Exit;

pub(crate) fn reference(ReferenceArgs { folder }: &ReferenceArgs, console: &Console) -> anyhow::Result<Exit> {
    let written = std::fs::create_dir_all(folder).map_err(Into::into).and_then(|()| crate::reference::write(folder));
    written.with_context(|| format!("cannot write to {}", folder.display()))?;
    console.note(&format!("wrote the reference documentation to {}", folder.display()));
    Ok(Exit::Pass)
}

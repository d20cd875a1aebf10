//! Draws the charts for `docs/reference/outages.md` into `docs/outages/`. Each chart shows a built-in outage with and
//! without the mitigation that its scenario comment names.
//!
//! ```text
//! cargo run --release --example outage_pictures
//! ```

use std::fs;
use std::path::Path;

use anyhow::{Context, anyhow};
use scenarios::outages::{self, OUTAGES};
use sim_core::results::Results;

fn main() -> anyhow::Result<()> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/outages");
    fs::create_dir_all(&folder)?;
    for (name, text) in OUTAGES {
        let (change, set) = outages::remedy(text).with_context(|| format!("{name} names no mitigation"))?;
        let plot = reports::plot::remedy(&run(name, &[])?, &run(name, &set)?, change)
            .context("the run has no requests to plot")?;
        fs::write(folder.join(format!("{name}.svg")), plot.svg)?;
    }
    Ok(())
}

fn run(name: &str, overrides: &[String]) -> anyhow::Result<Results> {
    let loaded = scenarios::load(name, overrides).map_err(|diagnostics| anyhow!(diagnostics.render(false)))?;
    Ok(scenarios::run::run(&loaded.scenario, &loaded.inputs, &(), &Default::default()).results)
}

//! Locates the built-in outages.

use std::path::Path;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    // Fall back to the real folder if the `outages` symbolic link is a plain file, as Git on Windows may make it.
    // `cargo package` follows the link.
    let outages = if Path::new("outages").is_dir() { "outages" } else { "../../scenarios/outages" };
    println!("cargo::rustc-env=OUTAGES_FOLDER=../{outages}/");
}

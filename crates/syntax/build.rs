//! Locates the built-in outages.

use std::path::Path;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    // `outages` is a symbolic link, which `cargo package` follows. Git on Windows may check it out as a plain file.
    let outages = if Path::new("outages").is_dir() { "outages" } else { "../../scenarios/outages" };
    println!("cargo::rustc-env=OUTAGES_FOLDER=../{outages}/");
}

//! Hashes the sources that affect simulation results, and locates the built-in outages.

use std::path::Path;

fn main() {
    build_support::export_source_hash(&["src"], &["src/catalog.rs", "src/catalog", "src/text", "src/validate"]);
    // `outages` is a symbolic link, which `cargo package` follows. Git on Windows may check it out as a plain file.
    let outages = if Path::new("outages").is_dir() { "outages" } else { "../../scenarios/outages" };
    println!("cargo::rustc-env=OUTAGES_FOLDER=../{outages}/");
}

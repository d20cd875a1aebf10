//! Hashes the sources that affect simulation results, and locates the built-in scenarios.

use std::path::Path;

fn main() {
    build_support::export_source_hash(&["src"], &["src/built_in.rs"]);
    // `library` has a symbolic link to each file, because `cargo package` follows no link to another package's folder.
    // Git on Windows may check links out as plain files.
    let library = if Path::new("library/data").is_dir() { "library" } else { "../../scenarios" };
    println!("cargo::rustc-env=LIBRARY_FOLDER=../{library}/");
}

//! Hashes the sources that affect simulation results, and locates the built-in scenarios.

use std::path::Path;

fn main() {
    build_support::export_source_hash(&["src"], &["src/built_in.rs"]);
    // Prefer the `library` folder, which has a symlink to each scenario file. It links the files individually because
    // `cargo package` does not follow a link to another package's folder. Fall back to `../../scenarios` if the links
    // were checked out as plain files, as Git on Windows may do.
    let library = if Path::new("library/data").is_dir() { "library" } else { "../../scenarios" };
    println!("cargo::rustc-env=LIBRARY_FOLDER=../{library}/");
}

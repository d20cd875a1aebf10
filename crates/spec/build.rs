//! Hashes the sources that affect simulation results, so that runs stored by another gameday version are not mixed with
//! new ones.

fn main() {
    build_support::export_source_hash(&["src"], &["src/catalog.rs", "src/catalog", "src/validate"]);
}

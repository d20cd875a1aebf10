//! Hashes the sources that affect simulation results, so that stored runs of different simulators are not mixed.

fn main() {
    build_support::export_source_hash(&["src"], &["src/catalog.rs", "src/catalog", "src/text", "src/validate"]);
}

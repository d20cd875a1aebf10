//! Hashes the sources that affect simulation results, so that runs stored by different gameday versions are not mixed.

fn main() {
    build_support::export_source_hash(&["src"], &[]);
}

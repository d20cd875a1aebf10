//! Hashes the sources that affect simulation results, so that stored runs of different simulators are not mixed.

fn main() {
    let excluded = ["src/access_log.rs", "src/built_in.rs", "src/counters.rs", "src/spans.rs", "src/study"];
    build_support::export_source_hash(&["src", "src/study/cell.rs"], &excluded);
}

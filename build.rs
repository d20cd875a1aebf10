//! Gives what simulates and measures a name: a hash of its sources, the same wherever and whenever they are built.
//!
//! The finished runs of a study carry it, and only a program that would simulate and measure the same uses them
//! again. How files are read, checked and reported may change meanwhile: a run is found by the scenario that
//! came out of the reading.

use std::path::Path;
use std::{env, fs};

/// What simulates and measures.
const SOURCES: [&str; 6] = [
    "sim-core/src",
    "models/src",
    "crates/language/src",
    "crates/monitoring/src",
    "scenarios/src",
    "scenarios/src/study/cell.rs",
];
/// What of that does neither.
const OTHERS: [&str; 8] = [
    "crates/language/src/catalog.rs",
    "crates/language/src/text",
    "crates/language/src/validate",
    "scenarios/src/asked.rs",
    "scenarios/src/count.rs",
    "scenarios/src/figures/expectations",
    "scenarios/src/spans.rs",
    "scenarios/src/study",
];
/// The crates that figures depend on.
const CRATES: [&str; 6] = ["indexmap", "libm", "ppv-lite86", "priority-queue", "rand_chacha", "rand_core"];

fn main() {
    let root = env::var("CARGO_MANIFEST_DIR").expect("cargo sets it");
    let root = Path::new(&root);
    let mut texts = Vec::new();
    for source in SOURCES {
        println!("cargo::rerun-if-changed={source}");
        read(&root.join(source), &mut texts);
    }
    println!("cargo::rerun-if-changed=Cargo.lock");
    let lock = fs::read_to_string(root.join("Cargo.lock")).expect("a workspace has a lock file");
    for name in CRATES {
        let entry = format!("name = \"{name}\"");
        let mut versions = lock.split("[[package]]").filter(|package| package.lines().any(|line| line == entry));
        let version = versions.next().unwrap_or_else(|| panic!("figures no longer depend on {name}: leave it out"));
        texts.extend(version.lines().filter(|line| line.starts_with("checksum")).map(str::to_owned));
    }
    println!("cargo::rustc-env=GAMEDAY_SOURCES={:016x}", hash(&texts));
}

/// The texts below `path`, in the order of their names, with line ends as on Unix.
fn read(path: &Path, texts: &mut Vec<String>) {
    if path.is_file() {
        let text = fs::read_to_string(path).expect("sources are text");
        return texts.push(text.replace("\r\n", "\n"));
    }
    let entries = fs::read_dir(path).expect("the sources are there").map(|entry| entry.expect("a name").path());
    let mut entries: Vec<_> = entries.filter(|path| !OTHERS.iter().any(|other| path.ends_with(other))).collect();
    entries.sort();
    entries.iter().for_each(|path| read(path, texts));
}

/// FNV-1a of all texts, with an end to each.
fn hash(texts: &[String]) -> u64 {
    let bytes = texts.iter().flat_map(|text| text.bytes().chain([0]));
    bytes.fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3))
}

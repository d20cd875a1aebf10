//! Helpers for build scripts. Paths are relative to the package that is being built.
#![expect(clippy::print_stdout, reason = "a build script talks to Cargo on standard output")]

use std::fs;
use std::path::{Path, PathBuf};

/// Sets the compile-time environment variable `SOURCE_HASH` to a hash of this package's simulation sources.
///
/// The hash covers the files below `included`, except those below `excluded`, and is the same on every machine.
pub fn export_source_hash(included: &[&str], excluded: &[&str]) {
    for path in excluded {
        assert!(Path::new(path).exists(), "{path} no longer exists: remove it from build.rs");
    }
    let texts = included.iter().flat_map(|path| files(Path::new(path), excluded)).map(|path| read(&path));
    println!("cargo::rustc-env=SOURCE_HASH={:016x}", hash(texts));
}

/// FNV-1a of the texts, each followed by a zero byte.
pub fn hash(texts: impl Iterator<Item = String>) -> u64 {
    let bytes = texts.flat_map(|text| text.into_bytes().into_iter().chain([0]));
    bytes.fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3))
}

/// The files below `path`, sorted, without hidden ones. The build script runs again when they change.
fn files(path: &Path, excluded: &[&str]) -> Vec<PathBuf> {
    println!("cargo::rerun-if-changed={}", path.display());
    if path.is_file() {
        return vec![path.to_owned()];
    }
    let entries = fs::read_dir(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    let entries = entries.map(|entry| entry.expect("a readable folder"));
    let visible = entries.filter(|entry| !entry.file_name().to_string_lossy().starts_with('.'));
    let mut paths: Vec<PathBuf> = visible.map(|entry| entry.path()).collect();
    paths.retain(|path| !excluded.iter().any(|other| path == Path::new(other)));
    paths.sort();
    paths.iter().flat_map(|path| files(path, excluded)).collect()
}

/// The text of a file, with Unix line endings.
fn read(path: &Path) -> String {
    let text = fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    text.replace("\r\n", "\n")
}

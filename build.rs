//! Hashes the locked versions of the dependencies that affect simulation results.
//!
//! Together with the source hashes of the library crates, this hash identifies the gameday version that produced a
//! stored run.

const DEPENDENCIES: [&str; 7] =
    ["indexmap", "libm", "ppv-lite86", "priority-queue", "rand_chacha", "rand_core", "rhai"];

fn main() {
    println!("cargo::rerun-if-changed=Cargo.lock");
    let lock = std::fs::read_to_string("Cargo.lock").expect("the checkout and the package both have a lock file");
    let checksums = DEPENDENCIES.iter().flat_map(|name| {
        let entry = format!("name = \"{name}\"");
        let versions: Vec<&str> = lock.split("[[package]]").filter(|package| package.contains(&entry)).collect();
        assert!(!versions.is_empty(), "{name} is no longer a dependency: remove it from build.rs");
        versions.into_iter().flat_map(str::lines).filter(|line| line.starts_with("checksum")).map(str::to_owned)
    });
    println!("cargo::rustc-env=DEPENDENCY_HASH={:016x}", build_support::hash(checksums));
}

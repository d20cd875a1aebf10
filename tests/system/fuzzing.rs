//! Runs the fuzz targets of `tests/fuzz` on their sample inputs, on seeded mutations of the samples, and on inputs that
//! caused failures before.

#[allow(unreachable_pub, reason = "it is the root of a crate in its own workspace")]
#[path = "../fuzz/src/lib.rs"]
mod targets;

use std::ops::Range;
use std::path::Path;
use std::{env, fs, panic};

use sim_core::{Draw, Rng, Seed};

const ROOT: &str = env!("CARGO_MANIFEST_DIR");
/// Text fragments to insert into inputs. They are more likely to break a parser than random bytes.
const FRAGMENTS: [&str; 32] = [
    "(", ")", "[", "]", "{", "}", "\"", "'", "\\", ",", ":", ";", "=", "$", "${", "{{", "#", "/", "*", "-", ".", "%",
    " ", "\n", "\r\n", "\t", "\0", "é", "€", "\u{2028}", "\u{feff}", "😀",
];
const NUMBERS: [&str; 12] =
    ["0", "-1", "0.5", "256", "65536", "4294967295", "18446744073709551615", "1e308", "1e-300", "NaN", "inf", ""];

fn samples(target: &str) -> Vec<Vec<u8>> {
    let list = include_str!("../fuzz/samples.list").lines().filter_map(|line| line.split_once(' '));
    let mut all = Vec::new();
    for (_, path) in list.filter(|(name, _)| *name == target) {
        let text = fs::read_to_string(Path::new(ROOT).join(path)).unwrap_or_else(|error| panic!("{path}: {error}"));
        match path.ends_with(".txt") {
            true => all.extend(text.split("\n\n").map(Vec::from)),
            false => all.push(text.into_bytes()),
        }
    }
    assert!(!all.is_empty(), "{target} has no samples");
    all
}

fn regressions(target: &str) -> Vec<Vec<u8>> {
    let files = fs::read_dir(Path::new(ROOT).join("tests/fuzz/regressions")).unwrap().map(Result::unwrap);
    let own = files.filter(|file| file.file_name().to_string_lossy().starts_with(&format!("{target}-")));
    own.map(|file| fs::read(file.path()).unwrap()).collect()
}

/// Picks a random position, and returns the next range of consecutive bytes that satisfy `test`.
fn run_of(data: &[u8], test: fn(&u8) -> bool, rng: &mut Rng) -> Range<usize> {
    let from = rng.below(data.len() + 1);
    let start = from + data[from..].iter().take_while(|byte| !test(byte)).count();
    start..start + data[start..].iter().take_while(|byte| test(byte)).count()
}

fn mutate(data: &mut Vec<u8>, other: &[u8], rng: &mut Rng) {
    let at = rng.below(data.len() + 1);
    let fragment = FRAGMENTS[rng.below(FRAGMENTS.len())].as_bytes();
    let is_in_line = |byte: &u8| *byte != b'\n';
    let (range, with) = match rng.below(8) {
        0 => (at..at, fragment),
        1 => (at..data.len().min(at + 1 + rng.below(8)), &[][..]),
        2 | 3 => (run_of(data, u8::is_ascii_digit, rng), NUMBERS[rng.below(NUMBERS.len())].as_bytes()),
        4 => (run_of(data, u8::is_ascii_alphanumeric, rng), fragment),
        5 | 6 => (run_of(data, u8::is_ascii_alphanumeric, rng), &other[run_of(other, u8::is_ascii_alphanumeric, rng)]),
        _ => (run_of(data, is_in_line, rng), &other[run_of(other, is_in_line, rng)]),
    };
    data.splice(range, with.iter().copied());
}

fn seeds(count: u64) -> Range<u64> {
    let Ok(text) = env::var("GAMEDAY_SEEDS") else { return 0..count };
    let range = text.split_once("..").and_then(|(start, end)| Some(start.parse().ok()?..end.parse().ok()?));
    range.expect("GAMEDAY_SEEDS must have the form 0..100")
}

fn check(target: &str, body: fn(&[u8]), count: u64) {
    let samples = samples(target);
    samples.iter().chain(&regressions(target)).for_each(|data| body(data));
    let mut failures = Vec::new();
    for seed in seeds(count) {
        let mut rng = Seed::new(seed).stream(target);
        let mut data = samples[rng.below(samples.len())].clone();
        for _ in 0..=rng.below(3) {
            mutate(&mut data, &samples[rng.below(samples.len())], &mut rng);
        }
        if panic::catch_unwind(|| body(&data)).is_err() {
            let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("{target}-{seed}"));
            fs::write(&path, data).unwrap();
            failures.push(path);
        }
    }
    assert!(failures.is_empty(), "these inputs cause a panic: {failures:#?}");
}

macro_rules! targets {
    ($($target:ident: $count:literal,)+) => {
        $(#[test]
        fn $target() {
            check(stringify!($target), targets::$target, $count);
        })+

        #[test]
        fn every_fuzz_target_in_the_manifest_has_a_test() {
            let manifest = include_str!("../fuzz/Cargo.toml");
            let names = manifest.split("{ name = \"").skip(1).filter_map(|rest| rest.split('"').next());
            assert_eq!(names.collect::<Vec<_>>(), [$(stringify!($target)),+]);
        }
    };
}

targets! {
    ron: 200,
    overrides: 400,
    composition: 600,
    kubernetes: 200,
    compose: 200,
    nginx: 200,
    haproxy: 200,
    promql: 4_000,
    template: 1_000,
    logs: 400,
    traces: 400,
    prometheus: 400,
}

//! The limits of `docs/reference/limits.md`: input beyond one is refused quickly, and large input within them works.

#[cfg(target_os = "linux")]
mod imports;
mod page;
#[cfg(target_os = "linux")]
mod scenarios;

#[cfg(target_os = "linux")]
use capped::{expect, repeated};

#[cfg(target_os = "linux")]
mod capped {
    use std::process::{Command, Stdio};

    use crate::support::scratch::Scratch;

    /// The address space in KiB, and the CPU seconds: many times what any case takes in a debug build.
    const CAPS: &str = r#"ulimit -v 2000000 && ulimit -t 120 && exec "$0" "$@""#;

    /// Runs space-separated arguments under the caps, and checks the exit code and parts of the output.
    #[track_caller]
    pub(super) fn expect(scratch: &Scratch, code: i32, arguments: &str, parts: &[&str]) {
        let mut command = Command::new("sh");
        command.args(["-c", CAPS, env!("CARGO_BIN_EXE_gameday")]).args(arguments.split(' '));
        // Each thread reserves address space, so the number of CPUs must not matter.
        command.env("RAYON_NUM_THREADS", "2").env("MALLOC_ARENA_MAX", "2");
        let output = command.current_dir(&scratch.0).stdin(Stdio::null()).output().unwrap();
        let text = String::from_utf8_lossy(&[output.stderr, output.stdout].concat()).into_owned();
        assert!(
            output.status.code() == Some(code) && parts.iter().all(|part| text.contains(part)),
            "gameday {arguments:.100}: expected {code} and {parts:?}, got {}:\n{text:.3000}",
            output.status
        );
    }

    /// `count` copies of `text`, in which `#` is the number of the copy and `@` that of the next.
    pub(super) fn repeated(text: &str, count: usize) -> String {
        (0..count)
            .map(|number| text.replace('#', &number.to_string()).replace('@', &(number + 1).to_string()))
            .collect()
    }
}

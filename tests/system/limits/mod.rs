//! Tests the limits in `docs/reference/limits.md`. Input that exceeds a limit must be rejected quickly, and large input
//! within the limits must work.

mod documented_values;
#[cfg(target_os = "linux")]
mod imports;
#[cfg(target_os = "linux")]
mod scenarios;

#[cfg(target_os = "linux")]
use capped::{expect, repeated};

#[cfg(target_os = "linux")]
mod capped {
    use std::process::{Command, Stdio};

    use crate::support::scratch::Scratch;

    /// A shell wrapper that limits a command's address space (in KiB) and CPU seconds. Both limits are many times what
    /// any case needs in a debug build.
    const CAPS: &str = r#"ulimit -v 2000000 && ulimit -t 120 && exec "$0" "$@""#;

    /// Runs gameday with the space-separated `arguments` under memory and CPU limits. Asserts the exit code, and that
    /// the output contains each of `parts`.
    #[track_caller]
    pub(super) fn expect(scratch: &Scratch, code: i32, arguments: &str, parts: &[&str]) {
        let mut command = Command::new("sh");
        command.args(["-c", CAPS, env!("CARGO_BIN_EXE_gameday")]).args(arguments.split(' '));
        // Fix the thread and arena counts, so that the reserved address space does not depend on the number of CPUs.
        command.env("RAYON_NUM_THREADS", "2").env("MALLOC_ARENA_MAX", "2");
        let output = command.current_dir(&scratch.0).stdin(Stdio::null()).output().unwrap();
        let text = String::from_utf8_lossy(&[output.stderr, output.stdout].concat()).into_owned();
        assert!(
            output.status.code() == Some(code) && parts.iter().all(|part| text.contains(part)),
            "gameday {arguments:.100}: expected {code} and {parts:?}, got {}:\n{text:.3000}",
            output.status
        );
    }

    /// Concatenates `count` copies of `text`, replacing `#` with the copy's index and `@` with the next index.
    pub(super) fn repeated(text: &str, count: usize) -> String {
        (0..count)
            .map(|number| text.replace('#', &number.to_string()).replace('@', &(number + 1).to_string()))
            .collect()
    }
}

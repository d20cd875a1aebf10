//! Tests `gameday fmt`, and drives `gameday lsp` with Neovim.

use std::path::Path;
use std::process::Command;

use gameday_loader::text::Source;
use gameday_syntax::tree::Item;
use sim_core::rng::mix;

use crate::support::scratch::Scratch;

/// `text` with other indentation, and with spaces and comments after some of the commas that end a line.
fn disturbed(text: &str, seed: u64) -> String {
    let line = |(number, line): (u64, &str)| {
        let random = mix(seed ^ mix(number)) as usize;
        let end =
            if line.ends_with("),") { ["", "  ", " // note", " /* note */", " // guess"][random % 5] } else { "" };
        let indent = if line.starts_with(' ') { ["", " ", "\t"][random / 5 % 3] } else { "" };
        format!("{indent}{line}{end}\n")
    };
    (0..).zip(text.lines()).map(line).collect()
}

#[test]
fn formatting_a_scenario_is_idempotent_and_changes_no_input_or_guess() {
    for ((name, text), seed) in gameday_analysis::built_in::all().into_iter().zip(0..) {
        let format = |text: &str| Item::parse(&Source::new(name, text)).unwrap().file();
        let before = disturbed(text, seed);
        let after = format(&before);
        assert_eq!(format(&after), after, "{name}");
        let [before, after] = [before, after].map(|text| {
            let loaded = gameday_analysis::parse(&Source::new(name, text), Path::new("")).unwrap();
            // The identity decides the digest and the verdict.
            (loaded.identity(), loaded.guesses.len())
        });
        assert_eq!(before, after, "{name}");
    }
}

#[test]
fn fmt_rewrites_files_and_check_only_reports_them() {
    let scratch = Scratch::new("fmt", "a/web.ron", "Scenario(name:\"é\" , // Why.\r\nseed:1\r\n)");
    scratch.write("other.ron", "Config(tabs:4)");
    assert_eq!(scratch.expect(4, "fmt --check"), "a/web.ron is not formatted\n");
    scratch.expect(0, "fmt");
    assert_eq!(scratch.read("a/web.ron"), "Scenario(name: \"é\", // Why.\r\n    seed: 1,\r\n)\r\n");
    assert_eq!(scratch.read("other.ron"), "Config(tabs:4)");
    scratch.expect(0, "fmt --check");
    scratch.write("a/web.ron", "Scenario(name: ");
    assert!(scratch.expect(3, "fmt").contains("a/web.ron:1:9"));
    assert_eq!(scratch.read("a/web.ron"), "Scenario(name: ");
}

#[test]
#[ignore = "needs Neovim"]
fn neovim_gets_diagnostics_fixes_completion_hover_definitions_and_formatting() {
    let probe =
        Command::new("nvim").args(["--clean", "--headless", "+lua os.exit(1 - vim.fn.has('nvim-0.11'))"]).output();
    if !probe.is_ok_and(|output| output.status.success()) {
        return crate::support::skip("Neovim 0.11 or newer is not installed");
    }
    let scratch = Scratch::new("neovim é", "test.lua", include_str!("editors.lua"));
    // The set-up is the one that the manual gives.
    let guide = include_str!("../../docs/guides/editors.md");
    scratch.write("init.lua", guide.split("```lua\n").nth(1).unwrap().split("```").next().unwrap());
    let binaries = Path::new(env!("CARGO_BIN_EXE_gameday")).parent().unwrap();
    let mut neovim = Command::new("nvim");
    neovim.args(["--headless", "-i", "NONE", "-n", "-u", "init.lua", "-l", "test.lua"]).current_dir(&scratch.0);
    neovim.env("PATH", format!("{}:{}", binaries.display(), std::env::var("PATH").unwrap()));
    let output = neovim.env("XDG_STATE_HOME", &scratch.0).output().unwrap();
    let printed = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && printed.contains("all steps passed"), "{printed}");
}

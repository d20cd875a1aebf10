//! Builds shell commands: the command that reproduces a report, and suggested next steps.
//!
//! The reproducing command leaves out the options that do not affect results, such as the output folder and the thread
//! count. Shards, resumed studies and runs from another folder therefore write identical files.

use std::path::{Path, PathBuf};

use gameday_files::paths::{in_real_folder, shown};
pub(crate) use reports::shell_words::{options, quoted};

/// Options that take a value and do not affect results.
const WITH_VALUE: [&str; 11] = [
    "--out",
    "--save",
    "--threads",
    "--shard",
    "--format",
    "--progress",
    "--color",
    "--export",
    "--trace-every",
    "--junit",
    "--github-summary",
];
/// Flags that do not affect results.
const FLAGS: [&str; 7] = ["--quiet", "--verbose", "-q", "-v", "--dry-run", "--no-fail", "--allow-inconclusive"];

/// The shell command that reproduces this invocation, whose input files are `files`.
pub(crate) fn command(files: &[String]) -> String {
    let arguments = std::env::args_os().skip(1).map(|argument| argument.to_string_lossy().into_owned());
    reproducing_command(arguments, files, &names(files))
}

/// The names of `files` in reports: their paths relative to their closest common folder.
pub(crate) fn names(files: &[String]) -> Vec<String> {
    let files: Vec<PathBuf> = files.iter().map(|file| in_real_folder(Path::new(file))).collect();
    let is_common =
        |folder: &&Path| files.iter().all(|file| file.parent().is_some_and(|parent| parent.starts_with(folder)));
    let folder = files.first().and_then(|file| file.ancestors().skip(1).find(is_common)).unwrap_or(Path::new(""));
    files.iter().map(|file| shown(file.strip_prefix(folder).unwrap_or(file))).collect()
}

/// Builds a `gameday` command from the `arguments` that affect results, replacing each of `files` with its name.
fn reproducing_command(arguments: impl Iterator<Item = String>, files: &[String], names: &[String]) -> String {
    let mut words = vec!["gameday".to_owned()];
    let mut arguments = arguments;
    while let Some(argument) = arguments.next() {
        let name = argument.split_once('=').map_or(argument.as_str(), |(name, _)| name);
        if WITH_VALUE.contains(&argument.as_str()) {
            // Skip the option's value too.
            arguments.next();
        } else if !WITH_VALUE.contains(&name) && !FLAGS.contains(&name) {
            let file = files.iter().position(|file| *file == argument);
            words.push(quoted(file.map_or(&argument, |at| &names[at])));
        }
    }
    words.join(" ")
}

/// The command that runs `subcommand` on the scenario `file`, with each of `overrides` as a `--set` option.
pub(crate) fn suggested(subcommand: &str, file: impl AsRef<Path>, overrides: &[String]) -> String {
    format!("gameday {subcommand} {}{}", quoted_path(file.as_ref()), options(overrides))
}

/// The scenario `file` and its `overrides`, for a command in a report. It does not depend on the current folder.
pub(crate) fn scenario_in_report(file: &str, overrides: &[String]) -> String {
    quoted_path(Path::new(&names(&[file.to_owned()])[0])) + &options(overrides)
}

/// Quotes `path` for a POSIX shell, in a form that is not mistaken for an option.
pub(crate) fn quoted_path(path: &Path) -> String {
    let text = shown(path);
    if text.starts_with('-') { quoted(&format!("./{text}")) } else { quoted(&text) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn irrelevant_options_are_dropped_and_arguments_are_quoted() {
        let arguments = "-q sweep here/my.ron --out x --threads=2 --shard 1/2 --reps 5 --set";
        let arguments = arguments.split(' ').chain(["a=B(c: \"1ms\")", "--goal", "min p99", "--set", "name=it's"]);
        let built = reproducing_command(
            arguments.map(str::to_owned),
            &["here/my.ron".to_owned()],
            &["my;touch PWN.ron".to_owned()],
        );
        assert_eq!(
            built,
            r#"gameday sweep 'my;touch PWN.ron' --reps 5 --set 'a=B(c: "1ms")' --goal 'min p99' --set 'name=it'\''s'"#
        );
    }
}

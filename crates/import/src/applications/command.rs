//! Splits a container's command line into simple commands, looking inside `sh -c` and mounted scripts.
//!
//! Follows the POSIX shell's rules for quotes, comments and separators. Control flow is ignored, so every command is
//! assumed to run.

use super::product_table::{Product, glob};
use crate::system::MountedFile;
use crate::value_origin::{Origin, Sourced};

const SHELLS: [&str; 5] = ["sh", "bash", "ash", "dash", "zsh"];
/// Words that are followed by the program to run, as in `bundle exec puma` and `python -m gunicorn`.
const WRAPPERS: &str = "-- -m exec run run-program env nohup time do then else tini dumb-init npx yarn pnpm sh bash \
    ddtrace-run opentelemetry-instrument *entrypoint* *=*";
/// Wrappers that take a user name before the program.
const USER_WRAPPERS: [&str; 3] = ["gosu", "su-exec", "chroot"];
/// Shell commands and keywords that are skipped, because they do not show which application a script starts.
const TRIVIAL: [&str; 9] = ["echo", "printf", "exit", "done", "fi", "esac", "true", "}", "set"];

/// A word of a command line, with the origin of the argument or file that contains it.
#[derive(Clone, Debug)]
pub(super) struct Word {
    pub(super) text: String,
    pub(super) origin: Origin,
}

impl Word {
    pub(super) fn new(text: &str, origin: &Origin) -> Word {
        Word { text: text.to_owned(), origin: origin.clone() }
    }
}

/// A program with its arguments.
pub(super) type Command = Vec<Word>;

/// Splits a container's `arguments` into the simple commands that they run, in order.
pub(super) fn commands(arguments: Vec<Word>, files: &[MountedFile]) -> Vec<Command> {
    let direct = unwrap_shell(arguments).into_iter().flat_map(unwrap_shell);
    let inline = |command: Command| {
        let is_run = |file: &&MountedFile| command.iter().take(2).any(|word| word.text == file.path);
        match files.iter().find(is_run).filter(|file| file.path.ends_with(".sh") || file.text.starts_with("#!")) {
            Some(file) => split(&file.text, &file.origin),
            None => vec![command],
        }
    };
    let is_significant = |command: &Command| command.first().is_some_and(|word| !TRIVIAL.contains(&word.text.as_str()));
    direct.flat_map(inline).filter(is_significant).collect()
}

/// Splits the script of `sh -c SCRIPT` into its commands. Returns any other command unchanged.
fn unwrap_shell(command: Command) -> Vec<Command> {
    let script = script_flag(&command).and_then(|flag| command[flag..].iter().find(|word| !word.text.starts_with('-')));
    match script {
        Some(script) => split(&script.text, &script.origin),
        None => vec![command],
    }
}

/// Returns the index in `command` of a shell's `-c` flag, or of combined flags that include it, such as `-ec`.
fn script_flag(command: &[Word]) -> Option<usize> {
    let after = command.iter().position(|word| SHELLS.contains(&base_name(&word.text)))? + 1;
    let mut flags = command[after..].iter().take_while(|word| word.text.starts_with('-') || word.text == "pipefail");
    Some(after + flags.position(|word| !word.text.starts_with("--") && word.text.contains('c'))?)
}

/// Appends `more` to `arguments`. If `more` is a single string, it is split into words as Compose does, unless it is
/// the script of a preceding `sh -c`.
pub(super) fn append(arguments: &mut Vec<Word>, more: &[Sourced<String>]) {
    match more {
        [line] if script_flag(arguments).is_none() => match &split(&line.value, &line.origin)[..] {
            [command] => arguments.extend(command.iter().cloned()),
            _ => arguments.extend(["sh", "-c", &line.value].map(|text| Word::new(text, &line.origin))),
        },
        _ => arguments.extend(more.iter().map(|argument| Word::new(&argument.value, &argument.origin))),
    }
}

/// Splits shell text into commands and words. A substitution such as `$(nproc)` stays within its word.
pub(super) fn split(script: &str, origin: &Origin) -> Vec<Command> {
    let mut commands = Vec::new();
    let mut command = Vec::new();
    let mut text = String::new();
    let mut quote = None;
    let mut depth = 0_u32;
    let mut characters = script.chars().chain(['\n']);
    let mut words = 0;
    while let Some(mut character) = characters.next() {
        if character == '#' && text.is_empty() && quote.is_none() {
            character = characters.find(|next| *next == '\n').unwrap_or('\n');
        }
        match character {
            '\\' if quote != Some('\'') => text.extend(characters.next().filter(|next| *next != '\n')),
            _ if quote == Some(character) => quote = None,
            _ if quote.is_some() => text.push(character),
            '"' | '\'' => quote = Some(character),
            '(' if depth > 0 || text.ends_with('$') => {
                depth += 1;
                text.push(character);
            }
            _ if depth > 0 => {
                depth -= u32::from(character == ')');
                text.push(character);
            }
            '&' if text.ends_with('>') => text.push(character),
            ' ' | '\t' | '\r' | '\n' | ';' | '&' | '|' | '(' | ')' => {
                if !text.is_empty() {
                    words += 1;
                    command.push(Word { text: std::mem::take(&mut text), origin: part(origin, 0, words) });
                }
                if !matches!(character, ' ' | '\t' | '\r') && !command.is_empty() {
                    commands.push(std::mem::take(&mut command));
                }
            }
            _ => text.push(character),
        }
    }
    commands
}

/// Returns the source position that is `lines` lines below `origin` and `index` columns to its right. The importer
/// tracks which settings it has used by their position, so settings on the same line need different columns.
pub(super) fn part(origin: &Origin, lines: u32, index: u32) -> Origin {
    match origin.location() {
        Some(start) => Origin::File(start.at(start.line().max(1) + lines, start.column() + index)),
        None => origin.clone(),
    }
}

/// Returns the indices of the words in `command` that may name a program: the first word, and each word after a wrapper
/// such as `exec`.
pub(super) fn programs(command: &[Word]) -> Vec<usize> {
    let is_wrapper = |word: &Word| {
        let is_option = word.text.starts_with('-') && word.text.contains('=');
        !is_option && WRAPPERS.split_whitespace().any(|pattern| glob(pattern, base_name(&word.text)))
    };
    let is_program = |at: &usize| match *at {
        0 => true,
        at => is_wrapper(&command[at - 1]) || (at > 1 && USER_WRAPPERS.contains(&base_name(&command[at - 2].text))),
    };
    (0..command.len()).filter(is_program).collect()
}

/// Whether `command` starts `product`. Each of the product's `commands` patterns is a program name, followed by
/// arguments that must appear in order.
pub(super) fn runs(command: &[Word], programs: &[usize], product: &Product) -> bool {
    product.list("commands").iter().any(|pattern| {
        let (program, rest) = pattern.split_once(' ').unwrap_or((pattern, ""));
        programs.iter().filter(|at| glob(program, base_name(&command[**at].text))).any(|at| {
            // A program pattern of `*` means that the image's entry point is the program. The first word is then
            // already an argument, so do not skip it.
            let mut words = command[at + usize::from(program != "*")..].iter();
            rest.split_whitespace().all(|wanted| words.any(|word| glob(wanted, &word.text)))
        })
    })
}

pub(super) fn base_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

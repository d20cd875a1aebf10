//! Writes the parts of a shell command that a report suggests.

/// The options that apply `overrides`, each after a space.
pub fn options(overrides: &[String]) -> String {
    let option = |set: &String| {
        let selected = |field: &str| set.strip_prefix(field)?.strip_prefix("=\"")?.strip_suffix('"');
        match (selected("environment"), selected("experiment")) {
            (Some(name), _) => format!(" --env {}", quoted(name)),
            (_, Some(name)) => format!(" --experiment {}", quoted(name)),
            _ => format!(" --set {}", quoted(set)),
        }
    };
    overrides.iter().map(option).collect()
}

/// Quotes `word` for a POSIX shell, unless it is safe without quotes.
pub fn quoted(word: &str) -> String {
    let plain = |letter: char| letter.is_ascii_alphanumeric() || "-_./:=,%+".contains(letter);
    match !word.is_empty() && word.chars().all(plain) {
        true => word.to_owned(),
        false => format!("'{}'", word.replace('\'', "'\\''")),
    }
}

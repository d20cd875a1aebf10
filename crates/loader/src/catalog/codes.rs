//! The descriptions of numeric codes, taken from the doc comments of their enums.

use crate::text::Code;

/// Every diagnostic code. A test compares this list with the enum.
const CODES: [Code; 21] = [
    Code::UnknownField,
    Code::UnknownVariant,
    Code::MissingField,
    Code::WrongType,
    Code::Unit,
    Code::Duplicate,
    Code::InvalidValue,
    Code::UnknownReference,
    Code::Cycle,
    Code::Syntax,
    Code::Nesting,
    Code::Io,
    Code::Encoding,
    Code::Size,
    Code::Empty,
    Code::TraceFile,
    Code::Override,
    Code::Overload,
    Code::StartOrder,
    Code::Guess,
    Code::Unmeasured,
];

const SOURCE: &str = gameday_syntax::CODES_SOURCE;

/// Every diagnostic code with its description.
pub fn diagnostics() -> Vec<(Code, String)> {
    let code = |number: u8| CODES.into_iter().find(|code| *code as u8 == number).expect("CODES lists every code");
    documented(SOURCE).into_iter().map(|(number, about)| (code(number), about)).collect()
}

/// The number and doc comment of each enum variant of the form `Name = 1,` in Rust source text.
pub fn documented(source: &str) -> Vec<(u8, String)> {
    let mut variants = Vec::new();
    let mut comment = Vec::new();
    for line in source.lines().map(str::trim).filter(|line| !line.starts_with("#[")) {
        if let Some(text) = line.strip_prefix("///") {
            comment.push(text.trim());
            continue;
        }
        let number = line.split_once(" = ").and_then(|(_, number)| number.strip_suffix(',')?.parse().ok());
        variants.extend(number.map(|number| (number, comment.join(" "))));
        comment.clear();
    }
    variants
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_code_has_a_description() {
        let all = diagnostics();
        assert_eq!(all.len(), CODES.len());
        assert!(all.iter().all(|(_, about)| !about.is_empty()));
    }

    #[test]
    fn doc_comment_is_attached_to_the_enum_variant_that_follows_it() {
        let source = "/// The enum.\nenum E {\n    /// One\n    /// line.\n    A = 1,\n    /// Two.\n    B = 99,\n}";
        assert_eq!(documented(source), [(1, "One line.".to_owned()), (99, "Two.".to_owned())]);
    }
}

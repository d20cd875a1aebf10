//! The errors of the template lexer and parser.

use super::parse::DEPTH_MAX;
use crate::promql::lex::StringError;

/// Why a template is invalid.
#[derive(Debug, thiserror::Error)]
pub(crate) enum TemplateError {
    #[error("{0} in template")]
    InvalidString(#[from] StringError),
    #[error("unclosed {{{{ in template")]
    UnclosedAction,
    #[error("unclosed comment in template")]
    UnclosedComment,
    #[error("a comment in a template must end with */}}}}")]
    TextAfterComment,
    #[error("a string in a template needs double quotes")]
    SingleQuotes,
    #[error("invalid number {word} in template")]
    InvalidNumber { word: String },
    #[error("invalid field name in {word} in template")]
    InvalidField { word: String },
    #[error("unexpected character {0:?} in template")]
    UnexpectedCharacter(char),
    #[error("unexpected {{{{ end }}}} in template")]
    UnexpectedEnd,
    #[error("unexpected {{{{ else }}}} in template")]
    UnexpectedElse,
    #[error("expected }}}} in template")]
    ExpectedClose,
    #[error("template is nested more than {DEPTH_MAX} deep")]
    TooDeep,
    #[error("{word} outside a range in template")]
    OutsideRange { word: String },
    #[error("missing {{{{ end }}}} in template")]
    MissingEnd,
    #[error("unexpected \",\" in template")]
    UnexpectedComma,
    #[error("missing value in template")]
    MissingValue,
    #[error("expected a function after | in template")]
    ExpectedFunction,
    #[error("unclosed ( in template")]
    UnclosedParenthesis,
    #[error("unexpected =, := or comma in template")]
    UnexpectedSign,
    #[error("undefined template variable {name}")]
    UndefinedVariable { name: String },
    #[error("unknown template function {name}")]
    UnknownFunction { name: String },
}

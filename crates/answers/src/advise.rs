//! The answer of `gameday advise`.

pub mod answer;
pub mod json;
pub mod text;

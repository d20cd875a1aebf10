//! The answer of `gameday compare`, and what makes it a regression.

pub mod answer;
pub mod gate;
pub mod resilience_score_check;

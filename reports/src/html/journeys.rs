//! The Journeys section: where the users of each journey were lost.

use maud::Markup;
use sim_core::results::Results;

use super::table::{Column, table};
use crate::journeys;

pub(super) fn section(results: &Results) -> Markup {
    let Some(funnel) = journeys::funnel(results) else { return Markup::default() };
    let mut columns = vec![Column::names("step", funnel.steps)];
    columns.extend(funnel.columns.into_iter().map(|(heading, cells)| Column::numbers(heading, cells)));

    let scope = crate::summary::sample::in_described(results);
    table(&format!("Users at each step{scope}. Those who left by choice are not lost."), &columns)
}

//! `gameday import` on third-party configuration formats, and imported alert rules in a run.

mod alerts;
mod applications;
mod calls;
mod compose;
mod compose_mistakes;
mod encodings;
mod field_coverage;
mod kubernetes;
mod layout;
mod nginx;
mod routing;
mod series;
mod support;

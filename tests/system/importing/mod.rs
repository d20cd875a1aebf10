//! `gameday import` on third-party configuration formats, and imported alert rules in a run.

mod accounting;
mod alerts;
mod applications;
mod calls;
mod compose;
mod compose_mistakes;
mod kubernetes;
mod layout;
mod nginx;
mod routing;
mod saved_files;
mod series;
mod support;

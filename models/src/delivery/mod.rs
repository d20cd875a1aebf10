//! Software delivery: CI/CD pipelines and rollout strategies.

pub mod pipeline;
pub mod rollout;

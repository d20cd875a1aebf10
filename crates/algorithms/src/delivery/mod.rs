//! Software delivery: GitOps reconciliation and rollout strategies.

pub mod gitops;
pub mod rollout;

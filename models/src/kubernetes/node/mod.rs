//! Node health: the rules for detecting failed nodes and evicting their pods.

pub mod lifecycle;
pub(crate) mod remediation;
mod zone;

#[cfg(test)]
mod tests;

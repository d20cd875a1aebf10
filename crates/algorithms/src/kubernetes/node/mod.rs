//! Node health: the rules for detecting failed nodes and evicting their pods.

pub mod lifecycle;
#[doc(hidden)]
pub mod remediation;
mod zone;

#[cfg(test)]
mod tests;

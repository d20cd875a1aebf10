//! Node health: the rules for detecting failed nodes and evicting their pods.

pub mod lifecycle;
pub mod remediation;
mod zone_eviction_rate;

#[cfg(test)]
mod tests;

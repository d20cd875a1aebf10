//! Node health: the rules for detecting failed nodes and evicting their pods.

pub mod lifecycle;
mod zone;

#[cfg(test)]
mod tests;

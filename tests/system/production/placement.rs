//! Same-zone routing, deregistration, StatefulSets and scale from zero.

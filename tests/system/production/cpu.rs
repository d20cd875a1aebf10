//! CPU limits, shared nodes, start-up work and warm-up.

//! Queues and streams under faults, and as their products behave.

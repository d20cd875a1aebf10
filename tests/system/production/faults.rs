//! Every fault either affects its target or is reported as unable to.

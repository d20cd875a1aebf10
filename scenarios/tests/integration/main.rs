//! Tests of the scenario library. They share one executable, so that baseline runs are reused.

mod determinism;
mod library;
mod metamorphic;

use gameday_test_support as support;

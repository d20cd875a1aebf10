//! Integration tests of studies, scorecards, trigger confirmation and interactive sessions.

mod confirmation;
mod scorecard;
mod sessions;
mod studies;

use gameday_test_support as support;

//! Integration tests of studies, scorecards, trigger confirmation and interactive sessions.

mod scorecard;
mod trigger_confirmation;
mod whole_studies;

use gameday_test_support as support;

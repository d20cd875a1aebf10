//! Integration tests of studies, scorecards, trigger confirmation and interactive sessions.

mod play_sessions;
mod scorecard;
mod trigger_confirmation;

use gameday_test_support as support;

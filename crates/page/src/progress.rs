//! Posts the progress of a run or a study to the page.

use std::sync::{Mutex, MutexGuard};

use gameday_analysis::Progress;
use serde_json::json;

/// The fewest milliseconds between two messages.
const INTERVAL_MS: f64 = 100.0;

pub(crate) struct PostedProgress(Mutex<Replications>);

struct Replications {
    planned: usize,
    done: f64,
    posted_at: f64,
}

impl PostedProgress {
    pub(crate) fn new(planned: usize) -> PostedProgress {
        PostedProgress(Mutex::new(Replications { planned, done: 0.0, posted_at: f64::MIN }))
    }

    fn replications(&self) -> MutexGuard<'_, Replications> {
        self.0.lock().expect("a worker has one thread")
    }
}

impl Replications {
    fn advance(&mut self, share: f64) {
        self.done += share;

        if crate::now() >= self.posted_at + INTERVAL_MS {
            self.posted_at = crate::now();
            crate::post_message(&json!({ "progress": { "done": self.done, "planned": self.planned } }).to_string());
        }
    }
}

impl Progress for PostedProgress {
    fn planned(&self, replications: usize) {
        self.replications().planned += replications;
    }

    fn replanned(&self, replications: usize) {
        self.replications().planned = replications;
    }

    fn advanced(&self, share: f64, _events: u64) {
        self.replications().advance(share);
    }
}

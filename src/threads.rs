//! Starts the threads that run simulations.

use std::num::NonZeroUsize;
use std::{panic, thread};

use anyhow::Context;
use rayon::{ThreadPool, ThreadPoolBuilder};

/// The stack size of a thread that can run a script, in bytes. Only the part that is used takes memory.
///
/// Rhai copies, compares and prints a value recursively. Within one evaluation, only the limit on a value's elements
/// bounds its depth, and a stack overflow would abort the process.
const STACK_BYTES: usize = 128 << 20;

/// Creates a thread pool of the given size, or with one thread per CPU.
pub(crate) fn pool(wanted: Option<NonZeroUsize>) -> anyhow::Result<ThreadPool> {
    let builder = ThreadPoolBuilder::new().num_threads(wanted.map_or(0, usize::from)).stack_size(STACK_BYTES);
    builder.build().context("cannot start threads")
}

/// Runs `work`, and any parallel work that it starts outside a [`pool`], on threads with the stack that scripts need.
pub(crate) fn with_large_stack<T: Send>(work: impl FnOnce() -> anyhow::Result<T> + Send) -> anyhow::Result<T> {
    // This fails only if a program that embeds the command line has configured the global pool itself.
    let _ = ThreadPoolBuilder::new().stack_size(STACK_BYTES).build_global();
    thread::scope(|scope| {
        let thread = thread::Builder::new().stack_size(STACK_BYTES).spawn_scoped(scope, work);
        thread.context("cannot start threads")?.join().unwrap_or_else(|payload| panic::resume_unwind(payload))
    })
}

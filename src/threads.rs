//! Starts the threads that run simulations.

use std::error::Error;
use std::{panic, thread};

use anyhow::Context;
use rayon::{ThreadPool, ThreadPoolBuilder};

use crate::args::Threads;

/// The stack size of a thread that can run a script, in bytes. Only the part that is used takes memory.
///
/// Rhai copies, compares and prints a value recursively, and a stack overflow would abort the process. Within one
/// evaluation, a value can be nested about 20,000 deep: 10,000 arrays and 10,000 maps.
pub(crate) const STACK_BYTES: usize = 64 << 20;

/// Creates a thread pool of the given size, or with one thread per CPU.
pub(crate) fn pool(wanted: &Threads) -> anyhow::Result<ThreadPool> {
    let builder = ThreadPoolBuilder::new().num_threads(wanted.count.map_or(0, usize::from)).stack_size(STACK_BYTES);
    builder.build().context("cannot start threads")
}

/// Runs `work`, and any parallel work that it starts outside a [`pool`], on threads with the stack that scripts need.
pub(crate) fn with_large_stack<T: Send>(work: impl FnOnce() -> anyhow::Result<T> + Send) -> anyhow::Result<T> {
    let global = ThreadPoolBuilder::new().stack_size(STACK_BYTES).build_global();
    // An error without a source means that a program that embeds the command line has already configured this pool.
    if global.as_ref().is_err_and(|error| error.source().is_some()) {
        global.context("cannot start threads")?;
    }
    thread::scope(|scope| {
        let thread = thread::Builder::new().stack_size(STACK_BYTES).spawn_scoped(scope, work);
        thread.context("cannot start threads")?.join().unwrap_or_else(|payload| panic::resume_unwind(payload))
    })
}

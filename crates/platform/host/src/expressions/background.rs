//! Runs a job on a thread with a low priority, while the runtime's other tasks continue.

use std::panic::resume_unwind;
use std::thread;

use tokio::runtime::{Handle, RuntimeFlavor};

/// Parsers and compilers are recursive.
const STACK_BYTES: usize = 8 << 20;

/// Blocks the calling task until the job has finished.
pub(super) fn run<T: Send>(job: impl FnOnce() -> T + Send) -> T {
    let (mut job, mut result) = (Some(job), None);
    run_once(&mut || result = job.take().map(|job| job()));
    result.unwrap_or_else(|| unreachable!("the job has either run or panicked"))
}

fn run_once(job: &mut (dyn FnMut() + Send)) {
    // The simulator has only one thread.
    if Handle::current().runtime_flavor() == RuntimeFlavor::CurrentThread {
        return job();
    }
    tokio::task::block_in_place(|| {
        // A runtime thread cannot be used, because it could not raise its priority again.
        let builder = thread::Builder::new()
            .name("expression".to_owned())
            .stack_size(STACK_BYTES);
        let joined = thread::scope(|scope| {
            let spawned = builder.spawn_scoped(scope, || {
                lower_priority();
                job();
            });
            spawned.map(|thread| thread.join())
        });
        match joined {
            Ok(result) => result.unwrap_or_else(|panic| resume_unwind(panic)),
            // The process has reached its limit of threads.
            Err(_) => job(),
        }
    });
}

/// On a busy core, the thread then gets about a tenth of the time of another. Only Linux has a priority for each thread.
fn lower_priority() {
    if cfg!(target_os = "linux") {
        let _ = rustix::process::nice(10);
    }
}

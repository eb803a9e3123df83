//! The handling of fatal disk errors.
//!
//! After a failed write or fsync the kernel may have dropped the dirty pages, so neither a retry nor reading back shows
//! what is on disk (the lesson of "fsyncgate"). The only safe action is to abort the process and recover from the disk.
//! The log and the block store call this hook; tests replace it.

use std::sync::Arc;

/// Called once, with a description, when a write or a sync fails. The default does not return. If a hook does return,
/// the store fails every later request.
pub type FatalHook = Arc<dyn Fn(&str) + Send + Sync>;

/// The production hook: logs the reason and aborts.
pub fn abort_process() -> FatalHook {
    Arc::new(|reason| {
        tracing::error!(reason, "fatal disk error; aborting the process");
        std::process::abort();
    })
}

/// The message of a caught panic.
pub(crate) fn panic_text(panic: &(dyn std::any::Any + Send)) -> String {
    panic
        .downcast_ref::<&str>()
        .map(|s| (*s).to_owned())
        .or_else(|| panic.downcast_ref::<String>().cloned())
        .unwrap_or_else(|| "panic with no message".to_owned())
}

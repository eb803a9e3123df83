//! Prints status messages to standard error, because standard output is for results.

use std::io::{self, IsTerminal as _, Write as _};
use std::time::{Duration, Instant};

use tokio::time::{interval, sleep};

/// Waits shorter than this show no progress line.
const QUICK: Duration = Duration::from_millis(700);

/// Prints a permanent line. It is lost if standard error is closed.
pub(crate) fn print_status(line: &str) {
    let clear = if io::stderr().is_terminal() {
        "\r\x1b[K"
    } else {
        ""
    };
    let _ = writeln!(io::stderr(), "{clear}{line}");
}

/// Erases the progress line of an interrupted wait, including the terminal's `^C`.
pub(crate) fn clear() {
    if io::stderr().is_terminal() {
        let _ = write!(io::stderr(), "\r\x1b[K");
    }
}

/// Awaits a future, and shows the elapsed time in a temporary line.
pub(crate) async fn with_progress<T>(what: &str, wait: impl Future<Output = T>) -> T {
    let mut wait = std::pin::pin!(wait);
    let since = Instant::now();
    tokio::select! {
        done = &mut wait => return done,
        () = sleep(QUICK) => {}
    }
    if !io::stderr().is_terminal() {
        return wait.await;
    }
    let mut seconds = interval(Duration::from_secs(1));
    loop {
        tokio::select! {
            done = &mut wait => {
                let _ = write!(io::stderr(), "\r\x1b[K");
                return done;
            }
            _ = seconds.tick() => {
                let _ = write!(io::stderr(), "\r\x1b[K{what} ({} s)", since.elapsed().as_secs());
                let _ = io::stderr().flush();
            }
        }
    }
}

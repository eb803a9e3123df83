//! What a person is told while a query starts. It goes to the standard error: the output is for results.

use std::io::{self, IsTerminal as _, Write as _};
use std::time::{Duration, Instant};

use tokio::time::{interval, sleep};

/// What is over sooner is not worth a word.
const QUICK: Duration = Duration::from_millis(700);

/// A line that stays. If the standard error is closed, it is lost.
pub(crate) fn say(line: &str) {
    let clear = if io::stderr().is_terminal() {
        "\r\x1b[K"
    } else {
        ""
    };
    let _ = writeln!(io::stderr(), "{clear}{line}");
}

/// Takes away the line of a wait that was given up, with the `^C` that a terminal puts there.
pub(crate) fn clear() {
    if io::stderr().is_terminal() {
        let _ = write!(io::stderr(), "\r\x1b[K");
    }
}

/// Waits for something, and says for how long, in a line that goes away with it.
pub(crate) async fn saying<T>(what: &str, wait: impl Future<Output = T>) -> T {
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

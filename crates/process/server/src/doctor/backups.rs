//! Findings about the age and completeness of backups.

use levada_admin_model::report::LastBackup;
use levada_cluster::Finding;

/// A continuous backup is overdue after this many intervals: one minute by default.
const OVERDUE_INTERVALS: u64 = 4;
/// With a short interval, the duration of a backup dominates its age.
const OVERDUE_MS_MIN: u64 = 10_000;

pub(super) fn check(backup: &LastBackup) -> Finding {
    let age = match backup.age_ms / 1_000 {
        seconds @ ..600 => format!("{seconds} s"),
        seconds @ ..36_000 => format!("{} min", seconds / 60),
        seconds => format!("{} h", seconds / 3_600),
    };
    match backup.interval_ms {
        _ if backup.gaps > 0 => Finding::problem(format!(
            "the last {} backup, which started {age} ago, is incomplete: it lacks {} unreadable tiered objects, which its output names; \
             repair the tiering store and back up again",
            backup.kind, backup.gaps
        )),
        Some(interval_ms)
            if backup.age_ms
                > interval_ms
                    .saturating_mul(OVERDUE_INTERVALS)
                    .max(OVERDUE_MS_MIN) =>
        {
            Finding::warning(format!(
                "the continuous backup is overdue: the last complete backup started {age} ago, and the interval is {} s. \
             Check the output of `levada backup --continuous`; if you stopped it permanently, run `levada backup --forget`",
                interval_ms / 1_000
            ))
        }
        _ => Finding::ok(format!(
            "the last complete {} backup started {age} ago",
            backup.kind
        )),
    }
}

//! Selects the node's time zone database, and reloads it when its files change (ADR 88).

mod directory;

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use levada_cluster::TimeZoneDatabase;
use levada_host::Host;
use levada_host::time_zones::Database;
use levada_node::Node;
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tracing::{info, warn};

use self::directory::Listing;
use crate::config::TimeZoneSource;

/// How often the directory is checked for changes.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// An IANA release, which orders by age.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Release<'a> {
    pub(crate) year: u32,
    /// `z` is followed by `za`.
    suffix: &'a str,
}

impl<'a> Release<'a> {
    /// Parses a version such as `2026f`, and ignores a suffix such as `-dirty`.
    pub(crate) fn parse(version: &'a str) -> Option<Self> {
        let (year, rest) = version.split_at_checked(4)?;
        let suffix = rest.split(|c: char| !c.is_ascii_lowercase()).next()?;
        let year = year.parse().ok()?;
        (!suffix.is_empty()).then_some(Self { year, suffix })
    }
}

#[derive(Clone)]
struct Selection {
    database: Arc<Database>,
    /// The files that it was read from. `None` for the embedded database.
    listing: Option<Arc<Listing>>,
    /// Why the directory cannot be used now.
    error: Option<String>,
}

impl Selection {
    fn embedded() -> Self {
        Self {
            database: Database::embedded(),
            listing: None,
            error: None,
        }
    }

    /// Reads the directory if it has changed. After an error, the database remains in use.
    fn refreshed(self, source: &TimeZoneSource) -> Self {
        self.select(source).unwrap_or_else(|reason| Self {
            error: Some(match source {
                TimeZoneSource::System(dir) => format!(
                    "failed to load the system's time zone database in {}: {reason}; reinstall the tzdata package",
                    dir.display()
                ),
                TimeZoneSource::Override(dir) => format!(
                    "failed to load time_zone_dir {}: {reason}; it must be a directory of TZif files, like /usr/share/zoneinfo",
                    dir.display()
                ),
            }),
            ..self
        })
    }

    fn select(&self, source: &TimeZoneSource) -> Result<Self, String> {
        let dir = match source {
            TimeZoneSource::Override(dir) => dir,
            TimeZoneSource::System(dir) => {
                let (version, embedded) = (directory::version(dir), Self::embedded());
                if Release::parse(&version) <= Release::parse(embedded.database.version()) {
                    return Ok(embedded);
                }
                dir
            }
        };
        let listing = Listing::scan(dir)?;
        let database = if self.listing.as_deref() == Some(&listing) {
            Arc::clone(&self.database)
        } else {
            Arc::new(listing.load(dir)?)
        };
        Ok(Self {
            database,
            listing: Some(Arc::new(listing)),
            error: None,
        })
    }

    fn describe_source(&self, source: &TimeZoneSource) -> String {
        match (&self.listing, source) {
            (None, _) => "embedded".to_owned(),
            (_, TimeZoneSource::System(dir)) => format!("system: {}", dir.display()),
            (_, TimeZoneSource::Override(dir)) => format!("time_zone_dir: {}", dir.display()),
        }
    }
}

/// Supplies a host with its database.
pub(crate) struct Loader {
    source: TimeZoneSource,
    selection: watch::Sender<Selection>,
}

impl Loader {
    /// Fails if an override is unusable. A damaged system database is only reported.
    pub(crate) fn open(source: &TimeZoneSource) -> Result<Self, String> {
        let selection = Selection::embedded().refreshed(source);
        if let (TimeZoneSource::Override(_), Some(error)) = (source, &selection.error) {
            return Err(error.clone());
        }
        Ok(Self {
            source: source.clone(),
            selection: watch::Sender::new(selection),
        })
    }

    /// Must precede the host's first request and worker.
    pub(crate) fn attach(&self, node: &Node, host: &Host) {
        let selection = self.selection.borrow().clone();
        self.apply(host, &Selection::embedded(), &selection);
        let (current, source) = (self.selection.subscribe(), self.source.clone());
        node.report_time_zones(Box::new(move || {
            let selection = current.borrow().clone();
            TimeZoneDatabase {
                version: selection.database.version().to_owned(),
                source: selection.describe_source(&source),
                digest: selection.database.digest().to_owned(),
                error: selection.error.unwrap_or_default(),
            }
        }));
    }

    pub(crate) async fn follow(&self, host: &Host) -> Infallible {
        loop {
            sleep(POLL_INTERVAL).await;
            let old = self.selection.borrow().clone();
            let (input, source) = (old.clone(), self.source.clone());
            if let Ok(new) = spawn_blocking(move || input.refreshed(&source)).await {
                self.apply(host, &old, &new);
                self.selection.send_replace(new);
            }
        }
    }

    fn apply(&self, host: &Host, old: &Selection, new: &Selection) {
        let version = new.database.version();
        if let Some(error) = new.error.as_ref().filter(|_| new.error != old.error) {
            warn!(
                version,
                error, "continuing with the current time zone database"
            );
        }
        if !Arc::ptr_eq(&old.database, &new.database) {
            let source = new.describe_source(&self.source);
            info!(version, source, "loaded a time zone database");
            host.options.time_zones.set(Arc::clone(&new.database));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn releases_order_by_age() {
        let versions = [
            "unknown",
            "2025b",
            "2026a-dirty",
            "2026z",
            "2026za",
            "2027a",
        ];
        for pair in versions.windows(2) {
            assert!(
                Release::parse(pair[0]) < Release::parse(pair[1]),
                "{pair:?}"
            );
        }
        for invalid in ["", "2026", "202é", "abcde"] {
            assert_eq!(Release::parse(invalid), None, "{invalid}");
        }
    }
}

//! Disables a mapping whose table stream is closed, once no record is left to process.

use std::convert::Infallible;
use std::time::Duration;

use levada_broker::{Broker, RouteError};
use levada_host::table_streams::TableStream;
use levada_worker::ConfigSource as _;
use tracing::warn;

use crate::model::mapping::Mapping;
use crate::workers::checkpoint::Progress;
use crate::workers::context::Updates;

const CHECK_INTERVAL: Duration = Duration::from_secs(30);
/// Consecutive checks that must find the stream finished before the mapping is disabled. AWS also takes about two
/// minutes.
const FINISHED_CHECKS_MIN: u32 = 4;

/// Periodically checks the mapping whose row is `name`, and disables it once its closed stream is fully processed.
pub(crate) async fn monitor(broker: &Broker, name: String, updates: Updates) -> Infallible {
    let mut checks = 0;
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        let Some(config) = updates.current() else {
            continue;
        };
        let is_finished = is_finished(broker, &config.mapping).await.unwrap_or(false);
        checks = if is_finished { checks + 1 } else { 0 };
        if checks >= FINISHED_CHECKS_MIN {
            disable(broker, &name, &config.mapping).await;
        }
    }
}

async fn is_finished(broker: &Broker, mapping: &Mapping) -> Result<bool, RouteError> {
    let Some(TableStream { shard, .. }) = TableStream::with_id(broker, mapping.source_id) else {
        return Ok(true);
    };
    if shard.end == 0 {
        return Ok(false);
    }
    let start = Progress::start(mapping, shard.number);
    let progress = start.load(broker, &shard).await?.progress;
    // Positions start at 1.
    Ok(progress.next.max(1) >= shard.end && progress.window.is_none())
}

/// Disables the mapping, unless it has changed since it was checked: it may have been rewound.
async fn disable(broker: &Broker, name: &str, checked: &Mapping) {
    let change = broker
        .catalog()
        .change_document(name.to_owned(), |mut row: Option<Mapping>| {
            if let Some(mapping) = row.as_mut().filter(|mapping| **mapping == *checked) {
                (mapping.is_enabled, mapping.is_source_closed) = (false, true);
            }
            Ok::<_, Infallible>((row, ()))
        });
    if change.await.is_err() {
        warn!(
            mapping = checked.uuid,
            "failed to disable a mapping whose stream is closed; retrying"
        );
    }
}

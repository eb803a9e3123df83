//! The health check for consumers that are about to lose records to retention.

use levada_admin_model::streams::{ConsumerKind, Risk};
use levada_console::words::{age, of, truncate_line};
use levada_host::Host;
use levada_host::consumers::Consumer;
use levada_host::table_streams::TableStream;
use levada_types::AccountId;
use levada_worker::LagMeter;

use super::kcl::{Finder, lease_tables};
use super::{Measured, managed_consumers, measure, stream_arn};

/// A consumer at risk.
pub(crate) struct LagFinding {
    /// The resource that it belongs to.
    pub(crate) arn: String,
    /// The stream or table, which has the finding if the topology lacks that resource.
    pub(crate) source_arn: String,
    pub(crate) is_problem: bool,
    pub(crate) summary: String,
    pub(crate) detail: String,
}

/// Measures an account's consumers.
pub(crate) async fn findings(host: &Host, account: AccountId) -> Vec<LagFinding> {
    let (broker, meter) = (host.broker(), LagMeter::new(host.broker()));
    let mut consumers = managed_consumers(host, Some(account));
    let tables = lease_tables(broker, Some(account));
    if !tables.is_empty() {
        let mut finder = Finder::new(broker, &meter, Some(account)).await;
        let found = finder.find(&tables, None).await;
        consumers.extend(found.applications.into_iter().map(Consumer::from));
    }
    let measured = measure(&meter, consumers).await;
    measured.iter().filter_map(finding).collect()
}

fn finding(one: &Measured) -> Option<LagFinding> {
    let (Measured { consumer, lag, .. }, risk) = (one, one.risk()?);
    let name = format!(
        "{} {}",
        consumer.kind.noun(),
        truncate_line(&consumer.name, 120)
    );
    let table = TableStream::new(one.stream.clone());
    let source = match &table {
        Some(table) => format!("the stream of table {}", table.table),
        None => format!("stream {}", one.stream_name()),
    };
    let summary = if risk == Risk::Lost {
        let count = of(lag.expired_records, "record", "records");
        format!("{name} has lost {count} of {source} to retention")
    } else {
        let remaining = age(one.retention_ms().saturating_sub(lag.age_ms?));
        let count = of(lag.records?, "record", "records");
        format!("{name} will lose records of {source} in {remaining}: {count} unprocessed")
    };
    let action = match consumer.kind {
        ConsumerKind::Kcl => {
            "Check that its workers run and checkpoint. If it is no longer used, delete its lease table."
        }
        _ if !consumer.is_enabled => {
            "It is stopped. Start it, or delete it if it is no longer used."
        }
        _ => "Check it for errors.",
    };
    let retention = match table {
        Some(_) => "",
        None => " To gain time, increase the stream's retention period.",
    };
    let source_arn = table.map_or_else(|| stream_arn(&one.stream), |table| table.table_arn());
    Some(LagFinding {
        // The stream's page shows more about an application than its lease table's does.
        arn: match consumer.kind {
            ConsumerKind::Kcl => source_arn.clone(),
            _ => consumer.arn.clone(),
        },
        source_arn,
        is_problem: risk > Risk::Warning,
        summary,
        detail: format!("{action}{retention}"),
    })
}

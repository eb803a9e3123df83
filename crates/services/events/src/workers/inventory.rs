//! Tracks which rules need workers. It compiles no rule, and decodes a row only after it has changed.

use std::collections::BTreeMap;

use bytes::Bytes;
use levada_broker::{Broker, Document as _, decode_row};
use tokio::task::yield_now;

use crate::model::{RuleKey, RuleRow};
use crate::rules::compiled::is_same;

/// Rows that are processed before other tasks get a turn.
pub(super) const PAGE_ROWS: usize = 64;

pub(super) struct RuleSummary {
    pub(super) key: RuleKey,
    /// When the schedule was last changed, if the rule is enabled and has one.
    pub(super) schedule_start_ms: Option<u64>,
    pub(super) target_uuids: Vec<String>,
    stored: Bytes,
}

impl RuleSummary {
    fn decode(name: &str, stored: Bytes) -> Option<Self> {
        let row: RuleRow = decode_row(RuleRow::KIND, name, &stored).ok()?;
        Some(Self {
            key: RuleKey::from_row_name(name)?,
            schedule_start_ms: (row.is_enabled() && row.schedule.is_some())
                .then_some(row.schedule_start_ms),
            target_uuids: row
                .targets
                .into_values()
                .map(|target| target.uuid)
                .collect(),
            stored,
        })
    }
}

/// The rules of all accounts, by row name.
#[derive(Default)]
pub(super) struct Inventory(BTreeMap<String, RuleSummary>);

impl Inventory {
    pub(super) fn rules(&self) -> impl Iterator<Item = &RuleSummary> {
        self.0.values()
    }

    /// Updates the inventory from the local catalog.
    pub(super) async fn refresh(&mut self, broker: &Broker) {
        let (mut previous, mut after) = (std::mem::take(&mut self.0), None);
        loop {
            let page = broker.values(RuleRow::KIND, "", after.as_deref(), PAGE_ROWS);
            let Some((last, _)) = page.last() else { return };
            after = Some(last.clone());
            for (name, stored) in page {
                let mut summary = previous
                    .remove(&name)
                    .filter(|rule| is_same(&rule.stored, &stored));
                if summary.is_none() {
                    summary = RuleSummary::decode(&name, stored);
                    yield_now().await;
                }
                self.0.extend(summary.map(|summary| (name, summary)));
            }
            yield_now().await;
        }
    }
}

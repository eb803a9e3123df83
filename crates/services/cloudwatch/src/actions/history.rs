//! `DescribeAlarmHistory`: merges the histories of many alarms while holding only one page in memory.

use std::collections::BTreeMap;
use std::ops::{ControlFlow, RangeInclusive};

use levada_host::Failure;
use levada_types::Timestamp;

use super::alarms::selected_types;
use super::call::Call;
use super::page;
use crate::alarms::history::{HistoryItem, SEQUENCES_PER_MS};
use crate::shapes::{
    AlarmHistoryItem, DescribeAlarmHistoryInput, DescribeAlarmHistoryOutput, ScanBy,
};

const PAGE_ITEMS_DEFAULT: u32 = 100;

/// An item's sequence number and its alarm's name, which order all items.
type Key = (u64, String);

/// Collects one page: of the history items inserted so far, the first ones after the cursor in scan order.
struct HistoryPageBuilder {
    items: BTreeMap<Key, HistoryItem>,
    capacity: usize,
    is_ascending: bool,
    /// The sequence numbers that can still be on the page. The range narrows once the page is full.
    range: RangeInclusive<u64>,
}

impl HistoryPageBuilder {
    fn insert(&mut self, key: Key, item: HistoryItem) {
        self.items.insert(key, item);
        if self.items.len() <= self.capacity {
            return;
        }
        if self.is_ascending {
            if let Some(((end, _), _)) = self.items.pop_last() {
                self.range = *self.range.start()..=end;
            }
        } else if let Some(((start, _), _)) = self.items.pop_first() {
            self.range = start..=*self.range.end();
        }
    }
}

pub(super) async fn describe(
    call: &Call<'_>,
    input: DescribeAlarmHistoryInput,
) -> Result<DescribeAlarmHistoryOutput, Failure> {
    call.authorize_alarms(&[input.alarm_name.as_deref().unwrap_or("*")])?;
    let _permit = call.metrics.reader().await?;
    let cursor: Option<Key> = page::decode(input.next_token.as_deref())?;
    let is_ascending = input.scan_by == Some(ScanBy::TimestampAscending);
    let limit = input.max_records.unwrap_or(PAGE_ITEMS_DEFAULT) as usize;
    let sequence = |time: Timestamp| time.as_millis() * SEQUENCES_PER_MS;
    let start = input.start_date.map_or(0, sequence);
    let end = input
        .end_date
        .map_or(u64::MAX, |time| sequence(time) + SEQUENCES_PER_MS - 1);
    let mut candidates = HistoryPageBuilder {
        items: BTreeMap::new(),
        capacity: limit + 1,
        is_ascending,
        range: match cursor {
            None => start..=end,
            Some((last, _)) if is_ascending => start.max(last)..=end,
            Some((last, _)) => start..=end.min(last),
        },
    };
    let types = selected_types(input.alarm_types.as_deref());
    let matches = |key: &Key, item: &HistoryItem| {
        let follows = |last| if is_ascending { key > last } else { key < last };
        cursor.as_ref().is_none_or(follows)
            && types.contains(&item.alarm_type())
            && input.history_item_type.is_none_or(|kind| item.kind == kind)
    };
    let names = match input.alarm_name {
        // No alarm has contributors.
        _ if input.alarm_contributor_id.is_some() => Vec::new(),
        Some(name) => vec![name],
        None => call.alarms.all_names(),
    };
    for name in names {
        let from = *candidates.range.start();
        let visit = |sequence, item| {
            if sequence > *candidates.range.end() {
                return ControlFlow::Break(());
            }
            let key = (sequence, name.clone());
            if matches(&key, &item) {
                candidates.insert(key, item);
            }
            ControlFlow::Continue(())
        };
        call.alarms.history(&name).scan(from, visit).await?;
    }
    let mut items = Vec::from_iter(candidates.items);
    if !is_ascending {
        items.reverse();
    }
    let (items, next_token) = page::take(items.into_iter(), limit, |(key, _)| key);
    Ok(DescribeAlarmHistoryOutput {
        alarm_history_items: Some(items.into_iter().map(to_output).collect()),
        next_token,
    })
}

fn to_output(((_, name), item): (Key, HistoryItem)) -> AlarmHistoryItem {
    AlarmHistoryItem {
        alarm_name: Some(name),
        alarm_type: Some(item.alarm_type()),
        timestamp: Some(Timestamp::from_millis(item.at_ms)),
        history_item_type: Some(item.kind),
        history_summary: Some(item.summary),
        history_data: Some(item.data),
    }
}

//! The entry point of the fuzz target for this crate's parsers.

use std::collections::BTreeMap;

use levada_host::expressions::JsonPath;
use levada_host::expressions::Schedule;
use levada_types::json::compact;
use levada_types::{AccountId, Region};

use crate::event::Event;
use crate::limits::TRANSFORMED_BYTES_MAX;
use crate::model::{BusKey, DEFAULT_BUS};
use crate::rules::template::Template;

/// Evaluates a schedule expression, an input path or an input template. Returns whether `text` is one of them.
///
/// # Panics
/// On a bug.
pub fn fuzz_rule_setting(text: &str, event: &str) -> bool {
    const NOW_MS: u64 = 1_735_689_630_000;
    if let Some(schedule) = Schedule::parse(text) {
        assert!(
            schedule
                .next(0, NOW_MS)
                .is_none_or(|next_ms| next_ms > NOW_MS)
        );
        return true;
    }
    let event = Event {
        json: compact(event).unwrap_or_else(|_| "{}".to_owned()),
        ..Event::default()
    };
    if let Some(path) = JsonPath::parse(text) {
        assert!(
            path.select(&event.json)
                .is_none_or(|value| compact(&value).is_ok())
        );
        return true;
    }
    let paths = [("a", "$.a"), ("b", "$.a[*].b"), ("c", "$")].into_iter();
    let paths: BTreeMap<_, _> = paths
        .filter_map(|(name, path)| Some((name, JsonPath::parse(path)?)))
        .collect();
    let Ok(template) = Template::parse(text, &paths) else {
        return false;
    };
    let rule = BusKey::new(AccountId::DEFAULT, &Region::us_east_1(), DEFAULT_BUS).rule("rule");
    assert!(template.render(&rule, &event).unwrap_or_default().len() <= TRANSFORMED_BYTES_MAX);
    true
}

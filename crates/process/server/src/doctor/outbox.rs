//! Checks the outbox for messages that were never sent.

use std::collections::BTreeMap;

use levada_admin_model::outbox::EntryList;

use super::Finding;

/// Returns a warning for each reason why messages were not sent, based on the first page of `/_levada/outbox/list`.
pub fn check_outbox(page: &EntryList) -> Vec<Finding> {
    let entries = page.entries.iter();
    let mut reasons: BTreeMap<&str, u64> = BTreeMap::new();
    for reason in entries.filter_map(|entry| entry.unsent_reason.as_deref()) {
        *reasons.entry(reason).or_default() += 1;
    }
    let warning = |(reason, count): (&str, u64)| {
        Finding::warning(format!(
            "at least {count} unsent {} in the outbox (see `levada outbox list`): {reason}",
            if count == 1 { "message" } else { "messages" },
        ))
    };
    reasons.into_iter().map(warning).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn unsent_messages_are_reported_with_their_reason() {
        let check = |page| check_outbox(&serde_json::from_value(page).unwrap());
        let mail = json!({ "not_sent": "set [delivery.mail]" });
        let page = json!({ "entries": [mail, { "not_sent": null }, mail] });
        let findings = check(page);
        assert_eq!(findings.len(), 1);
        let message = &findings[0].text;
        assert!(
            message.starts_with("at least 2 unsent messages")
                && message.ends_with("set [delivery.mail]")
        );
        assert!(check(json!({ "entries": [{ "not_sent": null }] })).is_empty());
    }
}

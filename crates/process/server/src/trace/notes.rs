//! Says why steps may be missing, and why an ID is unknown.

use levada_admin_model::trace::{Note, duration};
use levada_host::Host;
use levada_host::trace::Rate;
use levada_types::AccountId;

use super::search::Search;

pub(super) fn note(code: &str, message: impl Into<String>) -> Note {
    Note {
        code: code.to_owned(),
        message: message.into(),
    }
}

/// The gaps in the members' histories since `start_ms`.
pub(super) fn gaps(search: &Search<'_>, start_ms: u64) -> Vec<Note> {
    let members = search.members.values().filter_map(|member| {
        let (code, cause) = match member {
            _ if member.has_failed => ("node_unavailable", "did not respond"),
            _ if member.started_ms > start_ms => (
                "node_restarted",
                "started after the first step, and history is stored in memory",
            ),
            _ if member.evicted_ms >= start_ms => {
                ("evicted", "has evicted history from this period")
            }
            _ => return None,
        };
        Some(note(
            code,
            format!("Steps may be missing: node {} {cause}.", member.name),
        ))
    });
    members
        .chain(search.is_truncated.then(|| {
            note(
                "truncated",
                "The trace is too large to show. Look up the ID of a later step to see its branch.",
            )
        }))
        .collect()
}

/// The possible reasons for an unknown ID, most likely first. They do not depend on the ID.
pub(super) fn unknown(host: &Host, account: AccountId, search: &Search<'_>) -> Vec<Note> {
    let settings = host.tracer.settings(account);
    if !host.tracer.is_supported() {
        return vec![note(
            "tracing_off",
            "Tracing is off until the cluster upgrade is complete; see `levada cluster status`.",
        )];
    }
    if !settings.is_enabled() {
        return vec![note(
            "tracing_off",
            format!(
                "Tracing is off for account {account}. Run `levada trace enable`, and send the message again."
            ),
        )];
    }
    let ago = |ms: u64| duration(host.now_ms().saturating_sub(ms));
    let mut notes = gaps(search, u64::MAX);
    notes.retain(|note| note.code == "node_unavailable");
    if settings
        .resources
        .values()
        .chain([&settings.rate])
        .any(|rate| *rate < Rate::ALL)
    {
        let overrides = if settings.resources.is_empty() {
            ""
        } else {
            ", except on the resources that `levada trace status` lists"
        };
        notes.push(note(
            "not_sampled",
            format!(
                "The message may not have been sampled: {} % of messages are traced{overrides}.",
                settings.rate.percent()
            ),
        ));
    }
    let limits = search.members.values().flat_map(|member| {
        [
            (member.started_ms, "a node started"),
            (member.evicted_ms, "memory ran short for steps from"),
        ]
    });
    if let Some((ms, event)) = limits
        .chain([(settings.changed_ms, "the sampling rate was set")])
        .max()
    {
        notes.push(note(
            "too_old",
            format!("The message may be too old: {event} {} ago.", ago(ms)),
        ));
    }
    notes.push(note(
        "not_visible",
        format!("Only resources of account {account} that you may read were searched."),
    ));
    notes
}

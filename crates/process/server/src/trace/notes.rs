//! Explains why steps may be missing, and why an ID is unknown.

use levada_admin_model::trace::{Note, duration, is_id};
use levada_host::Host;
use levada_host::trace::Rate;
use levada_wire::kinesis::SequenceNumber;

use super::members::Members;

pub(super) fn note(code: &str, message: impl Into<String>) -> Note {
    Note {
        code: code.to_owned(),
        message: message.into(),
    }
}

/// The gaps in the members' histories since `start_ms`.
pub(super) fn gaps(members: &Members<'_>, start_ms: u64) -> Vec<Note> {
    let notes = members.all.iter().filter_map(|member| {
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
    notes.collect()
}

/// The possible reasons for an unknown ID, most likely first. They do not depend on whether the ID exists.
pub(super) fn unknown(host: &Host, members: &Members<'_>, id: &str) -> Vec<Note> {
    if let Some(note) = tracing_off(host, members) {
        return vec![note];
    }
    let mut notes = gaps(members, u64::MAX);
    if is_id(id) {
        // A record is not older than its shard.
        let sequence_number = id.parse::<SequenceNumber>();
        let earliest_ms = sequence_number.map_or(0, |number| number.opened_secs * 1_000);
        notes.extend(not_sampled(host, members));
        notes.extend(too_old(host, members, earliest_ms));
        notes.push(note(
            "unknown_id",
            "Check the ID: a rejected request has no trace, and a request ID identifies only an invocation or a change of an object or item. `levada trace` lists recent traces.",
        ));
    } else {
        notes.extend(not_sampled(host, members));
        notes.push(note(
            "not_an_id",
            "This is not a complete ID. A resource's traces are listed by its ARN or its exact name, if it has any. `levada trace` lists all recent traces.",
        ));
    }
    notes.push(not_visible(members));
    notes
}

/// Why a list may lack traces.
pub(super) fn of_list(host: &Host, members: &Members<'_>, is_empty: bool) -> Vec<Note> {
    let mut notes = gaps(members, u64::MAX);
    if let Some(note) = tracing_off(host, members) {
        notes.push(note);
    } else if is_empty {
        notes.extend(not_sampled(host, members));
        notes.extend(too_old(host, members, 0));
        notes.push(not_visible(members));
    }
    notes
}

fn tracing_off(host: &Host, members: &Members<'_>) -> Option<Note> {
    let account = members.account;
    (!host.tracer.settings(account).is_enabled()).then(|| {
        note(
            "tracing_off",
            format!(
                "Tracing is off for account {account}. Run `levada trace enable`, and send the message again."
            ),
        )
    })
}

fn not_sampled(host: &Host, members: &Members<'_>) -> Option<Note> {
    let settings = host.tracer.settings(members.account);
    let mut rates = settings.resources.values().chain([&settings.rate]);
    let overrides = if settings.resources.is_empty() {
        ""
    } else {
        ", except on the resources that `levada trace status` lists"
    };
    rates.any(|rate| *rate < Rate::ALL).then(|| {
        note(
            "not_sampled",
            format!(
                "The message may not have been sampled: {} % of messages are traced{overrides}.",
                settings.rate.percent()
            ),
        )
    })
}

/// The latest event after `earliest_ms` that limits the age of traces. `None` if every message since then was recorded.
fn too_old(host: &Host, members: &Members<'_>, earliest_ms: u64) -> Option<Note> {
    const RATE_SET: &str = "the sampling rate was set";
    let limits = members.all.iter().flat_map(|member| {
        let restarted_ms = if member.is_first_run {
            0
        } else {
            member.started_ms
        };
        [
            (restarted_ms, "a node started"),
            (member.evicted_ms, "steps were evicted from memory up to"),
            (member.reset_ms, RATE_SET),
        ]
    });
    let (ms, event) = limits
        .chain([(host.tracer.settings(members.account).changed_ms, RATE_SET)])
        .max()
        .filter(|(ms, _)| *ms > earliest_ms)?;
    let ago = duration(host.now_ms().saturating_sub(ms));
    Some(note(
        "too_old",
        format!("Earlier messages may have no trace, because {event} {ago} ago."),
    ))
}

fn not_visible(members: &Members<'_>) -> Note {
    let account = members.account;
    note(
        "not_visible",
        format!("Only resources of account {account} that you may read were searched."),
    )
}

//! `trace/show`: everything that is known about one message.

use std::collections::BTreeSet;

use levada_admin_model::trace::{Note, StepKind, Trace, unquoted};
use levada_host::admin::{AdminCall, ViewError};
use levada_host::auth::resource::Arn;
use levada_types::AccountId;

use super::members::Members;
use super::notes::{self, note};
use super::search::Search;
use super::tree::Tree;
use super::{hints, queue_state, repeats, similar_names, skips, timeline};

/// The longest trace header.
const ID_BYTES_MAX: usize = 1_024;

pub(super) async fn run(
    call: AdminCall<'_>,
    account: AccountId,
    id: &str,
) -> Result<Trace, ViewError> {
    let (host, id) = (call.host, unquoted(id));
    if !(1..=ID_BYTES_MAX).contains(&id.len()) {
        return Err(ViewError::Malformed(format!(
            "specify a message ID, event ID or trace ID of at most {ID_BYTES_MAX} bytes"
        )));
    }
    let mut members = Members::new(host.broker(), account);
    let search = Search::run(&mut members, id).await;
    let (is_truncated, lacks_outcomes) = (search.is_truncated, search.lacks_outcomes);
    let resources = BTreeSet::from_iter(
        search
            .steps
            .iter()
            .map(|found| found.step.resource.as_str()),
    );
    let mut readable = BTreeSet::new();
    for arn in resources {
        if call.may_trace(arn).await {
            readable.insert(arn.to_owned());
        }
    }
    let is_found = (search.steps[..search.matches].iter())
        .any(|found| readable.contains(&found.step.resource));
    let mut tree = Tree::new(search.into_steps());
    let mut trace = Trace {
        id: id.to_owned(),
        account: account.to_string(),
        at_ms: host.now_ms(),
        ..Trace::default()
    };
    if !is_found {
        trace.notes = notes::unknown(host, &members, id);
        return Ok(trace);
    }
    let start_ms = tree.entries.iter().map(|entry| entry.step.at_ms).min();
    trace.notes = notes::gaps(&members, start_ms.unwrap_or(0));
    let has_outcomes = trace.notes.is_empty() && !lacks_outcomes;
    let unknown_states = queue_state::add(host.broker(), &mut tree, has_outcomes).await;
    repeats::collapse(&mut tree);
    skips::add(call, account, &mut tree, &mut readable).await;
    hints::add(call, account, &mut tree, has_outcomes && !is_truncated).await;
    similar_names::add(call, &mut members, &mut tree, &readable).await;

    let caveats = caveats(&tree, account, &readable, unknown_states);
    let timeline = timeline::flatten(tree, &readable, id);
    if is_truncated || timeline.is_truncated {
        trace.notes.push(note(
            "truncated",
            "The trace is too large to show in full, and counts of repetitions may be too low. Look up the ID of a later step to see its branch.",
        ));
    }
    trace.notes.extend(caveats);
    trace.steps = timeline.steps;
    Ok(trace)
}

fn caveats(
    tree: &Tree,
    account: AccountId,
    readable: &BTreeSet<String>,
    unknown_states: usize,
) -> Vec<Note> {
    let steps = || tree.entries.iter().map(|entry| &entry.step);
    let is_foreign = |arn: &str| Arn::parse(arn).is_some_and(|arn| arn.account != account);
    let caveats = [
        (
            tree.roots.iter().any(|root| {
                !matches!(
                    tree.entries[*root].step.kind,
                    StepKind::Accepted | StepKind::Deduplicated
                )
            }),
            "origin_missing",
            "Earlier steps are missing, or belong to another account.",
        ),
        (
            unknown_states > 0,
            "state_unknown",
            "The state of a queued copy is unknown: it has just left its queue, a step is missing, or the queue was not read.",
        ),
        (
            steps().any(|step| !readable.contains(&step.resource)),
            "not_visible",
            "Steps in resources that you may not read are hidden.",
        ),
        (
            steps().any(|step| step.kind == StepKind::Delivered && is_foreign(&step.target)),
            "other_account",
            "The message continues in another account, which can look it up by its trace ID.",
        ),
    ];
    caveats
        .into_iter()
        .filter(|(applies, ..)| *applies)
        .map(|(_, code, message)| note(code, message))
        .collect()
}

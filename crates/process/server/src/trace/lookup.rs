//! `trace/show`: everything that is known about one message.

use levada_admin_model::trace::{StepKind, Trace};
use levada_host::admin::{AdminCall, ViewError};
use levada_host::auth::resource::Arn;
use levada_types::AccountId;

use super::notes::{self, note};
use super::search::Search;
use super::tree::Tree;
use super::{access, hints, queue_state};

/// The longest trace header.
const ID_BYTES_MAX: usize = 1_024;

pub(super) async fn run(
    call: AdminCall<'_>,
    account: AccountId,
    id: &str,
) -> Result<Trace, ViewError> {
    // An ID is often copied from JSON.
    let (host, id) = (
        call.host,
        id.trim_matches(|c: char| c.is_whitespace() || matches!(c, '"' | '\'' | ',' | '\u{feff}')),
    );
    if !(1..=ID_BYTES_MAX).contains(&id.len()) {
        return Err(ViewError::Malformed(format!(
            "specify a message ID, event ID or trace ID of at most {ID_BYTES_MAX} bytes"
        )));
    }
    let search = Search::run(host.broker(), account, id).await;
    let readable = access::readable(
        call,
        search
            .steps
            .iter()
            .map(|(step, _)| step.resource.as_str())
            .collect(),
    )
    .await;
    let mut trace = Trace {
        id: id.to_owned(),
        account: account.to_string(),
        at_ms: host.now_ms(),
        ..Trace::default()
    };
    if !search.steps[..search.matches]
        .iter()
        .any(|(step, _)| readable.contains(&step.resource))
    {
        trace.notes = notes::unknown(host, account, &search);
        return Ok(trace);
    }
    trace.notes = notes::gaps(
        &search,
        search
            .steps
            .iter()
            .map(|(step, _)| step.at_ms)
            .min()
            .unwrap_or(0),
    );
    let (is_complete, mut tree) = (trace.notes.is_empty(), Tree::new(search.steps));
    let unknown_states = queue_state::add(host.broker(), &mut tree, is_complete).await;
    hints::add(call, account, &mut tree, is_complete).await;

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
    trace.notes.extend(
        caveats
            .into_iter()
            .filter(|(applies, ..)| *applies)
            .map(|(_, code, message)| note(code, message)),
    );
    trace.steps = tree.flatten(&readable);
    Ok(trace)
}

//! Ends console sessions on every node.
//!
//! A session cookie is valid without stored state, so the catalog lists those that were signed out until they expire.

use std::collections::BTreeMap;

use levada_identity::{Actor, Identity, IdentityError, Paging, Principal, Row, Transaction};
use serde::{Deserialize, Serialize};

use super::session::Session;

/// The ended sessions that are listed for one user or role. Beyond this, its oldest sessions all end.
const SESSIONS_MAX: usize = 500;

/// The ended sessions of one user, role or root. The row is named after its ID.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct EndedSessions {
    owner: String,
    /// The expiry time of each session, by its digest.
    sessions: BTreeMap<String, u64>,
    /// Sessions that expire at or before this time have also ended.
    ended_until_ms: u64,
}

impl Row for EndedSessions {
    const KIND: &'static str = "console/ended-sessions";
}

impl EndedSessions {
    fn add(&mut self, digest: String, until_ms: u64, now_ms: u64) {
        self.sessions.insert(digest, until_ms);
        if self.sessions.len() > SESSIONS_MAX {
            let oldest = self.sessions.values().copied().min();
            self.ended_until_ms = self.ended_until_ms.max(oldest.unwrap_or_default());
        }
        let cutoff_ms = self.ended_until_ms.max(now_ms);
        self.sessions.retain(|_, until_ms| *until_ms > cutoff_ms);
    }

    fn contains(&self, digest: &str, until_ms: u64) -> bool {
        until_ms <= self.ended_until_ms || self.sessions.contains_key(digest)
    }

    fn is_expired(&self, now_ms: u64) -> bool {
        self.ended_until_ms <= now_ms && self.sessions.values().all(|until_ms| *until_ms <= now_ms)
    }
}

/// Callers choose the names of temporary sessions, so those share a row. That bounds the number of rows.
fn owner(principal: &Principal) -> &str {
    match &principal.actor {
        Actor::User { id, .. } | Actor::Session { id, .. } => id,
        Actor::Root => "root",
        Actor::Federated { .. } => "federated",
    }
}

/// Whether a session that expires at `until_ms` was signed out, according to the local catalog.
pub(super) fn has_ended(
    identity: &Identity,
    principal: &Principal,
    session: &Session,
    until_ms: u64,
) -> bool {
    let row = identity.read_local(principal.account, 0, |tx| {
        tx.find::<EndedSessions>(owner(principal))
    });
    row.is_some_and(|row| row.contains(&session.digest(), until_ms))
}

/// Ends a session. When this returns, no node accepts it.
pub(super) async fn end(
    identity: &Identity,
    principal: &Principal,
    session: &Session,
    now_ms: u64,
) -> Result<(), IdentityError> {
    let until_ms = session.claims().map_or(0, |claims| claims.until_ms);
    let name = owner(principal);
    let store = |tx: &mut Transaction<'_>| {
        remove_expired(tx);
        let stored = tx.find::<EndedSessions>(name);
        let is_new = stored.is_none();
        let mut row = stored.unwrap_or_default();
        name.clone_into(&mut row.owner);
        row.add(session.digest(), until_ms, now_ms);
        tx.put(name, &row);
        Ok::<_, IdentityError>(is_new)
    };
    // A change waits for all nodes only if it replaces a row, so a new row is written twice.
    if identity.change(principal.account, now_ms, store).await? {
        identity.change(principal.account, now_ms, store).await?;
    }
    Ok(())
}

fn remove_expired(tx: &mut Transaction<'_>) {
    let now_ms = tx.now_ms();
    let expired = tx.list::<EndedSessions>(
        Paging::default(),
        |row| &row.owner,
        |row| row.is_expired(now_ms),
    );
    for row in expired.items {
        // Reading the row makes its removal conditional on its version.
        let current = tx.find::<EndedSessions>(&row.owner);
        if current.is_some_and(|current| current.is_expired(now_ms)) {
            tx.remove::<EndedSessions>(&row.owner);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_row_stays_bounded_and_revives_no_session() {
        let (mut row, count) = (EndedSessions::default(), 2 * SESSIONS_MAX as u64);
        for n in 0..count {
            row.add(n.to_string(), 1_000 + n, 0);
        }
        assert_eq!(row.sessions.len(), SESSIONS_MAX);
        assert!((0..count).all(|n| row.contains(&n.to_string(), 1_000 + n)));
        assert!(!row.contains("recent", 1_000 + count));
        assert!(!row.is_expired(1_000) && row.is_expired(1_000 + count));
    }
}

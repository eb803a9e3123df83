//! Resolves the role that a worker uses, and retains deleted roles so that a deletion never widens its access.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::limits::DELETED_ROLES_MAX;
use crate::principal::Principal;
use crate::rows::{Grants, Role, Row};
use crate::transaction::Transaction;

/// The name of the row that represents all evicted roles. It is not a valid role name.
const EVICTED: &str = "*";
/// The session name in `aws:userid`.
const SESSION: &str = "levada";

/// The attributes of a deleted role that the policies of other resources can test.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct DeletedRole {
    role: Role,
    deleted_ms: u64,
}

impl Row for DeletedRole {
    const KIND: &'static str = "iam/deleted-role";
}

/// The result of looking up a role by name in the catalog.
#[derive(Debug)]
pub enum ResolvedRole {
    /// The role exists.
    Stored {
        /// A session with its path, ID, tags and policies.
        principal: Arc<Principal>,
        /// Its row, without the policies.
        role: Box<Role>,
    },
    /// The role was deleted.
    Deleted {
        /// A session with its last path, ID and tags. `None` if they were evicted or are unreadable.
        principal: Option<Arc<Principal>>,
        /// See [`Role::had_deny`].
        had_deny: bool,
    },
    /// There is no record of such a role.
    Missing,
}

impl ResolvedRole {
    /// The role's session, as far as it is known.
    pub const fn principal(&self) -> Option<&Arc<Principal>> {
        match self {
            Self::Stored { principal, .. } => Some(principal),
            Self::Deleted { principal, .. } => principal.as_ref(),
            Self::Missing => None,
        }
    }

    /// An estimate for the cache.
    pub(crate) fn memory_bytes(&self) -> usize {
        let trust = match self {
            Self::Stored { role, .. } => role.trust.len(),
            _ => 0,
        };
        trust + self.principal().map_or(0, |role| role.memory_bytes())
    }
}

impl Transaction<'_> {
    pub(crate) fn resolve_role(&self, name: &str) -> ResolvedRole {
        let session = |role| Arc::new(self.principal_of_role(role, SESSION, String::new()));
        let unknown = |had_deny| ResolvedRole::Deleted {
            principal: None,
            had_deny,
        };
        match self.try_find::<Role>(name) {
            Some(Ok(role)) => ResolvedRole::Stored {
                principal: session(role.clone()),
                role: Box::new(Role {
                    grants: Grants::default(),
                    ..role
                }),
            },
            Some(Err(_)) => unknown(true),
            None => match self.try_find(name).or_else(|| self.try_find(EVICTED)) {
                Some(Ok(DeletedRole { role, .. })) if role.id.is_empty() => unknown(role.had_deny),
                Some(Ok(DeletedRole { role, .. })) => ResolvedRole::Deleted {
                    had_deny: role.had_deny,
                    principal: Some(session(role)),
                },
                Some(Err(_)) => unknown(true),
                None => ResolvedRole::Missing,
            },
        }
    }

    /// Replaces a role by the record of its deletion.
    pub(crate) fn remove_role(&mut self, role: Role) {
        let name = role.name.clone();
        self.remove::<Role>(&name);
        if self.try_find::<DeletedRole>(&name).is_none() {
            self.evict_deleted_role();
        }
        let role = Role {
            had_deny: role.had_deny || self.has_deny(&role.grants),
            id: role.id,
            name: role.name,
            path: role.path,
            tags: role.tags,
            ..Role::default()
        };
        self.put(
            &name,
            &DeletedRole {
                role,
                deleted_ms: self.now_ms,
            },
        );
    }

    /// At the limit, evicts the oldest record, preferably of a role that had no `Deny`.
    fn evict_deleted_role(&mut self) {
        let rows = self.list_by_prefix::<DeletedRole>("", DELETED_ROLES_MAX);
        let is_full = rows.len() == DELETED_ROLES_MAX;
        let oldest = rows
            .into_iter()
            .flatten()
            .filter(|row| is_full && !row.role.id.is_empty())
            .min_by_key(|row| (row.role.had_deny, row.deleted_ms));
        if let Some(DeletedRole { role, .. }) = oldest.and_then(|row| self.find(&row.role.name)) {
            let mut evicted: DeletedRole = self.find(EVICTED).unwrap_or_default();
            evicted.role.had_deny |= role.had_deny;
            self.put(EVICTED, &evicted);
            self.remove::<DeletedRole>(&role.name);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use bytes::Bytes;
    use levada_types::AccountId;

    use super::*;
    use crate::transaction::Values;

    #[derive(Default)]
    struct Rows(BTreeMap<String, Bytes>);

    impl Values for Rows {
        fn get(&self, kind: &str, name: &str) -> Option<(Bytes, u64)> {
            let value = self.0.get(name).filter(|_| kind == DeletedRole::KIND)?;
            Some((value.clone(), 1))
        }

        fn page(&self, _: &str, _: &str, _: Option<&str>, max: usize) -> Vec<(String, Bytes)> {
            self.0.clone().into_iter().take(max).collect()
        }
    }

    #[test]
    fn evicted_role_resolves_as_deleted_rather_than_missing() {
        let role = |number: usize| Role {
            id: "AROA".to_owned(),
            name: number.to_string(),
            had_deny: number == 0,
            ..Role::default()
        };
        let mut rows = Rows::default();
        for number in 0..DELETED_ROLES_MAX {
            let row = DeletedRole {
                role: role(number),
                deleted_ms: number as u64,
            };
            let name = format!("{}/{number}", AccountId::DEFAULT);
            rows.0
                .insert(name, serde_json::to_vec(&row).unwrap().into());
        }
        let mut tx = Transaction::new(&rows, AccountId::DEFAULT, 0);
        assert!(matches!(tx.resolve_role("other"), ResolvedRole::Missing));
        tx.remove_role(role(DELETED_ROLES_MAX));
        assert!(matches!(
            tx.resolve_role("0"),
            ResolvedRole::Deleted {
                principal: Some(_),
                had_deny: true
            }
        ));
        assert!(matches!(
            tx.resolve_role("1"),
            ResolvedRole::Deleted {
                principal: None,
                had_deny: false
            }
        ));
    }
}

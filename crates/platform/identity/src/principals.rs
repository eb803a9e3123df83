//! Builds a principal from stored rows: a key's user with its groups, or a session's role.

use std::borrow::Cow;
use std::fmt;
use std::sync::Arc;

use levada_policy::iam;
use levada_types::AccountId;

use crate::error::{IdentityError, Kind};
use crate::policies::PolicyRef;
use crate::principal::{Actor, Principal};
use crate::rows::{AccessKey, Grants, Role};
use crate::sessions::SessionToken;
use crate::transaction::Transaction;

/// The root's permissions, as the identity policy of sessions that the root issues.
const ALLOW_ALL_POLICY: &str =
    r#"{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"*","Resource":"*"}}"#;

/// A principal without a key, with its policies listed by name.
#[derive(Debug)]
pub struct PrincipalPolicies {
    /// The principal.
    pub principal: Principal,
    /// Its policies.
    pub policies: Vec<HeldPolicy>,
}

/// A policy of a user, a group or a role.
#[derive(Clone, Debug)]
pub struct HeldPolicy {
    /// Its name, or its account and path if it is a managed policy.
    reference: String,
    /// The entity that has the policy, such as `user ada`.
    holder: String,
    /// Whether it is a permissions boundary.
    pub is_boundary: bool,
    /// The document's text.
    pub document: String,
    /// The parsed document.
    pub policy: Arc<iam::Policy>,
}

impl HeldPolicy {
    /// Its name.
    pub fn name(&self) -> &str {
        self.reference.rsplit('/').next().unwrap_or_default()
    }
}

/// A label that distinguishes the policy from the principal's others.
impl fmt::Display for HeldPolicy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let of = if self.is_boundary {
            ", the boundary of"
        } else {
            " of"
        };
        write!(f, "{}{of} {}", self.reference, self.holder)
    }
}

impl Transaction<'_> {
    /// Resolves a name such as `ada`, `user/ada`, `role/reader`, `assumed-role/reader/session` or `root`.
    ///
    /// # Errors
    /// No such principal exists.
    pub fn principal_policies(&self, name: &str) -> Result<PrincipalPolicies, IdentityError> {
        if name == "root" {
            return Ok(PrincipalPolicies {
                principal: Principal::new(self.account, Actor::Root, String::new()),
                policies: Vec::new(),
            });
        }
        let (kind, path) = name.split_once('/').unwrap_or(("user", name));
        let mut names = path.split('/');
        let mut policies;
        let principal = match kind {
            "user" => {
                let user = self.user(names.next_back().unwrap_or_default())?;
                policies = self.held("user", &user.name, &user.grants);
                for group in &user.groups {
                    policies.extend(self.policies_of_group(group)?);
                }
                let principal = self.principal_of_user(&user.name, String::new());
                principal.ok_or_else(|| IdentityError::not_found("user", name))?
            }
            "role" | "assumed-role" => {
                let (role, session) = if kind == "role" {
                    (names.next_back(), None)
                } else {
                    (names.next(), names.next())
                };
                let role = self.role(role.unwrap_or_default())?;
                policies = self.held("role", &role.name, &role.grants);
                self.principal_of_role(role, session.unwrap_or("any"), String::new())
            }
            _ => {
                let message = format!(
                    "{name} is not a user or role: expected a user name, role/NAME, root or an ARN"
                );
                return Err(IdentityError::new(Kind::InvalidInput, message));
            }
        };
        Ok(PrincipalPolicies {
            principal,
            policies,
        })
    }

    /// The policies that a group grants to its users.
    ///
    /// # Errors
    /// There is no such group.
    pub fn policies_of_group(&self, name: &str) -> Result<Vec<HeldPolicy>, IdentityError> {
        let group = self.group(name)?;
        Ok(self.held("group", &group.name, &group.grants))
    }

    fn held(&self, kind: &str, name: &str, grants: &Grants) -> Vec<HeldPolicy> {
        let held = |(reference, document): (&str, Cow<'_, str>), is_boundary| HeldPolicy {
            reference: reference.to_owned(),
            holder: format!("{kind} {name}"),
            is_boundary,
            policy: parsed(&document),
            document: document.into_owned(),
        };
        let boundary = grants.boundary.iter();
        let boundary = boundary.map(|name| (name.as_str(), self.managed(name).into()));
        let own = self.documents_of(grants).map(|one| held(one, false));
        own.chain(boundary.map(|one| held(one, true))).collect()
    }

    /// The principal of a long-term key. `None` if the key is inactive.
    pub(crate) fn principal_of_key(&self, id: &str) -> Option<Principal> {
        let key: AccessKey = self.find(id)?;
        let account: AccountId = key.account.parse().ok()?;
        if !key.active {
            return None;
        }
        let Some(user) = &key.user else {
            let root_revocations = Some(self.for_account(account).root_revocations());
            // Read the key again, so that the count does not include a revocation of this key.
            self.find::<AccessKey>(id)?;
            return Some(Principal {
                root_revocations,
                ..Principal::new(account, Actor::Root, key.secret)
            });
        };
        self.for_account(account)
            .principal_of_user(user, key.secret)
    }

    fn principal_of_user(&self, name: &str, secret: String) -> Option<Principal> {
        let user = self.user(name).ok()?;
        let actor = Actor::User {
            id: user.id,
            name: user.name,
            path: user.path,
        };
        let mut principal = Principal::new(self.account, actor, secret);
        principal.tags = user.tags.into_iter().collect();
        self.add_grants(&mut principal, &user.grants);
        for group in user.groups.iter().filter_map(|name| self.group(name).ok()) {
            self.add_grants(&mut principal, &group.grants);
        }
        Some(principal)
    }

    /// The principal of a temporary key. `None` if its user or role was deleted, or its root's keys were revoked.
    pub(crate) fn principal_of_session(&self, token: &SessionToken) -> Option<Principal> {
        let account: AccountId = token.account.parse().ok()?;
        let own = self.for_account(account);
        let is_of_root = token.role.is_none() && token.user.as_ref().is_none_or(String::is_empty);
        if is_of_root && token.root_revocations != own.root_revocations() {
            return None;
        }
        let secret = token.secret.clone();
        let mut principal = match (&token.role, &token.user) {
            (Some(role), _) => {
                let role = own.role(role).ok().filter(|role| role.id == token.id)?;
                own.principal_of_role(role, &token.session, secret)
            }
            (None, Some(user)) if user.is_empty() => {
                let mut principal = Principal::new(account, Actor::Root, secret);
                principal.identity.push(parsed(ALLOW_ALL_POLICY));
                principal
            }
            (None, Some(user)) => {
                let principal = own.principal_of_user(user, secret)?;
                (principal.user_id() == token.id).then_some(principal)?
            }
            (None, None) => Principal::new(account, Actor::Root, secret),
        };
        if let Some(name) = &token.federated {
            let federated = Actor::Federated { name: name.clone() };
            principal.issuer = Some(std::mem::replace(&mut principal.actor, federated));
        }
        for (key, value) in &token.tags {
            principal.tags.retain(|(other, _)| other != key);
            principal.tags.push((key.clone(), value.clone()));
        }
        principal.transitive.clone_from(&token.transitive);
        principal.session_keys.clone_from(&token.keys);
        principal.web_user.clone_from(&token.web_user);
        principal.issued_ms = Some(token.issued_ms);
        principal.expires_ms = Some(token.expires_ms);
        if !token.policies.is_empty() {
            principal.session = Some(token.policies.iter().map(|text| parsed(text)).collect());
        }
        Some(principal)
    }

    pub(crate) fn principal_of_role(&self, role: Role, session: &str, secret: String) -> Principal {
        let actor = Actor::Session {
            id: role.id,
            role: role.name,
            path: role.path,
            session: session.to_owned(),
        };
        let mut principal = Principal::new(self.account, actor, secret);
        principal.tags = role.tags.into_iter().collect();
        self.add_grants(&mut principal, &role.grants);
        principal
    }

    /// The documents of the inline and the attached policies.
    fn documents_of<'a>(
        &'a self,
        grants: &'a Grants,
    ) -> impl Iterator<Item = (&'a str, Cow<'a, str>)> {
        let inline = grants.inline.iter();
        let attached = grants.attached.iter();
        inline
            .map(|(name, document)| (name.as_str(), document.into()))
            .chain(attached.map(|policy| (policy.as_str(), self.managed(policy).into())))
    }

    /// Whether one of these policies, or the boundary, has a `Deny`.
    pub(crate) fn has_deny(&self, grants: &Grants) -> bool {
        let boundary = grants.boundary.iter().map(|name| self.managed(name).into());
        let documents = self.documents_of(grants).map(|(_, document)| document);
        documents
            .chain(boundary)
            .any(|document| parsed(&document).has_deny())
    }

    fn add_grants(&self, principal: &mut Principal, grants: &Grants) {
        let documents = self.documents_of(grants);
        let policies = documents.map(|(_, document)| parsed(&document));
        principal.identity.extend(policies);
        if let Some(boundary) = &grants.boundary {
            principal.boundary = Some(parsed(&self.managed(boundary)));
        }
    }

    /// The document of a managed policy.
    fn managed(&self, policy: &str) -> String {
        let row = self.by_ref(&PolicyRef(policy.to_owned()));
        let version = row.and_then(|mut row| row.versions.remove(&row.default_version));
        version.map(|version| version.document).unwrap_or_default()
    }
}

/// Documents are validated when they are stored. One that still fails to parse denies everything, because it may have
/// contained a `Deny`.
fn parsed(document: &str) -> Arc<iam::Policy> {
    Arc::new(
        iam::Policy::parse_identity(document).unwrap_or_else(|error| {
            tracing::error!(%error, "failed to parse a stored policy; it is treated as denying all requests");
            iam::Policy::deny_everything()
        }),
    )
}

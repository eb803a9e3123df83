//! Authorized access to keys.
//!
//! Unlike in other services, an identity policy alone allows nothing: the key's policy or a grant must name the caller or its
//! account.

use levada_host::auth::access::{self, AccessRequest};
use levada_identity::Transaction;
use levada_policy::iam::{self, Denial, Outcome};
use levada_wire::AwsError;

use crate::call::{Call, Result, resource_name, stop_if_dry_run};
use crate::model::Key;
use crate::shapes::ErrorKind;
use crate::specs::Algorithm;
use crate::{policy, store};

impl Call<'_> {
    /// The requested key, if the caller may perform the operation on it.
    pub(crate) fn key(&self, tx: &Transaction<'_>) -> Result<Key> {
        let key = self.find_key(tx, self.key_id)?;
        self.authorize(tx, &key)?;
        Ok(key)
    }

    /// Like [`Self::key`], but fails for a key that cannot be modified.
    pub(crate) fn mutable_key(&self, tx: &Transaction<'_>) -> Result<Key> {
        let key = self.key(tx)?;
        if key.is_managed {
            let problem = "is an AWS managed key and cannot be modified.";
            return Err(self.key_error(ErrorKind::AccessDenied, &key, problem));
        }
        if key.deleted_ms.is_some() {
            return Err(self.key_error(ErrorKind::KMSInvalidState, &key, "is pending deletion."));
        }
        Ok(key)
    }

    pub(crate) async fn read_key(&self) -> Result<Key> {
        self.transact(&|tx| self.key(tx)).await
    }

    /// Edits and stores the requested key, and returns its new state.
    pub(crate) async fn update_key(
        &self,
        edit: &(dyn Fn(&mut Key) -> Result<()> + Sync),
    ) -> Result<Key> {
        self.transact(&|tx| {
            let mut key = self.mutable_key(tx)?;
            edit(&mut key)?;
            store::put_key(tx, &key);
            Ok(key)
        })
        .await
    }

    /// The requested key for a cryptographic operation, rotated first if that is due.
    pub(crate) async fn use_key(
        &self,
        algorithm: impl Algorithm + Sync,
        dry_run: Option<bool>,
    ) -> Result<Key> {
        let call = self.clone().with_algorithm(algorithm);
        call.transact(&|tx| {
            let mut key = call.key(tx)?;
            call.check_usable(&key, algorithm)?;
            stop_if_dry_run(dry_run)?;
            if key.rotate_if_due(tx.now_ms()) {
                store::put_key(tx, &key);
            }
            Ok(key)
        })
        .await
    }

    /// Checks the operation against the key's policy, its grants and the caller's policies.
    pub(crate) fn authorize(&self, tx: &Transaction<'_>, key: &Key) -> Result<(), AwsError> {
        if self.is_unrestricted(key) {
            return Ok(());
        }
        // A grant only allows, so an unreadable one must not block the other users of the key.
        let mut grants = Vec::from_iter(store::grants(tx, key).into_iter().flatten());
        let principals = self.principals();
        grants.retain(|grant| grant.allows(&principals, self.operation));
        let policy = policy::with_grants(&key.policy, &grants, self.operation);
        self.evaluate(key, &policy)
            .map_err(|reason| self.access_denied(key, reason))
    }

    /// Whether the caller is the owner's root, and no Deny can apply.
    pub(crate) fn is_unrestricted(&self, key: &Key) -> bool {
        let access = &self.host.access;
        access.is_implicitly_allowed(self.caller, self.owner, Some(&key.policy))
    }

    /// The ARNs by which a grant can name the caller: its own, and a session's role.
    pub(crate) fn principals(&self) -> Vec<String> {
        let (principal, partition) = (self.caller.principal(), self.caller.region.partition());
        let role = principal.map(|principal| principal.principal_arn(partition));
        std::iter::once(self.caller.arn()).chain(role).collect()
    }

    /// Evaluates `policy` as the key's policy, together with the caller's policies.
    pub(crate) fn evaluate(&self, key: &Key, policy: &str) -> Result<(), Denial> {
        let is_multi_region = key.primary.is_some().to_string();
        let mut keys = self.condition_keys();
        keys.extend([
            ("kms:CustomerMasterKeySpec", key.spec().name()),
            ("kms:CustomerMasterKeyUsage", key.usage().name()),
            ("kms:KeyOrigin", key.origin().name()),
            ("kms:KeySpec", key.spec().name()),
            ("kms:KeyUsage", key.usage().name()),
            ("kms:MultiRegion", &is_multi_region),
        ]);
        let name = resource_name(self.key_id);
        if name.starts_with("alias/") {
            keys.push(("kms:RequestAlias", name));
        }
        let request = AccessRequest {
            action: &format!("kms:{}", self.operation),
            resource: &self.key_arn(key),
            owner: self.owner,
            keys: &keys,
            tags: Some(&key.tags),
        };
        let (access, caller) = (&self.host.access, self.caller);
        access.check(caller, Some(policy), request)?;
        if caller.is_report_only() || caller.principal().is_none_or(|caller| caller.is_root()) {
            return Ok(());
        }
        let policy = access.policies.parsed(policy).ok_or(Denial::NOT_SHARED)?;
        let evaluate = |request: &iam::Request<'_>| policy.evaluate(request).outcome;
        match access.with_request(caller, request, evaluate) {
            Outcome::Allow => Ok(()),
            _ => Err(Denial::NOT_SHARED),
        }
    }

    /// Checks an operation that names no existing key.
    pub(crate) fn authorize_account(&self) -> Result<(), AwsError> {
        let request = AccessRequest {
            action: &format!("kms:{}", self.operation),
            resource: "*",
            owner: self.owner,
            keys: &self.condition_keys(),
            tags: None,
        };
        let result = self.host.access.permit(self.caller, request);
        result.map_err(as_kms_error)
    }

    /// Checks a further permission that the request needs in the caller's own policies.
    pub(crate) fn authorize_dependent(
        &self,
        operation: &str,
        resource: &str,
    ) -> Result<(), AwsError> {
        let request = AccessRequest {
            action: &format!("kms:{operation}"),
            resource,
            owner: self.owner,
            keys: &[],
            tags: None,
        };
        let result = self
            .host
            .access
            .permit_dependent_action(self.caller, None, request);
        result.map_err(as_kms_error)
    }

    pub(crate) fn access_denied(&self, key: &Key, reason: Denial) -> AwsError {
        let (action, resource) = (format!("kms:{}", self.operation), self.key_arn(key));
        ErrorKind::AccessDenied.error(access::denial(self.caller, &action, &resource, reason))
    }

    pub(crate) fn condition_keys(&self) -> Vec<(&str, &str)> {
        let pairs = self.conditions.iter();
        pairs.map(|(key, value)| (&**key, &**value)).collect()
    }
}

/// KMS denies access with status 400, not 403.
fn as_kms_error(denial: AwsError) -> AwsError {
    ErrorKind::AccessDenied.error(denial.message)
}

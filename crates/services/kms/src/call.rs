//! One operation on a key: its account and region, its condition keys, and the lookup of the key.

use levada_host::{Caller, Failure, Host};
use levada_identity::{Paging, Transaction};
use levada_types::AccountId;
use levada_wire::AwsError;

use crate::model::{Alias, EncryptionContext, Key, MULTI_REGION_PREFIX};
use crate::shapes::{Action, ErrorKind, KeyState};
use crate::specs::Algorithm;

/// AWS's default for `Limit`.
const PAGE_ITEMS_DEFAULT: u32 = 100;
const KEY_ID_CHARS: usize = 36;

pub(crate) type Result<T, E = Failure> = std::result::Result<T, E>;

#[derive(Clone)]
pub(crate) struct Call<'a> {
    pub(crate) host: &'a Host,
    pub(crate) caller: &'a Caller,
    pub(crate) action: Action,
    /// The required permission without `kms:`. It is the action's name, except in `ReEncrypt`.
    pub(crate) operation: &'static str,
    /// The key's account: the caller's, unless an ARN names another. Likewise `region`.
    pub(crate) owner: AccountId,
    pub(crate) region: &'a str,
    /// The key id, alias or ARN in the request.
    pub(crate) key_id: &'a str,
    /// The condition keys that come from the request.
    pub(crate) conditions: Vec<(String, String)>,
}

impl<'a> Call<'a> {
    pub(crate) fn new(host: &'a Host, caller: &'a Caller, action: Action) -> Self {
        Self {
            host,
            caller,
            action,
            operation: action.name(),
            owner: caller.account,
            region: caller.region.as_str(),
            key_id: "",
            conditions: vec![("kms:CallerAccount".into(), caller.account.to_string())],
        }
    }

    pub(crate) fn for_key(mut self, key_id: &'a str) -> Self {
        if let ["arn", _, _, region, account, _] = key_id.splitn(6, ':').collect::<Vec<_>>()[..]
            && let Ok(owner) = account.parse()
        {
            (self.region, self.owner) = (region, owner);
        }
        Self { key_id, ..self }
    }

    /// Adds a value to a condition key.
    pub(crate) fn with(self, key: &str, value: impl ToString) -> Self {
        self.with_all(key, [value])
    }

    pub(crate) fn with_all(
        mut self,
        key: &str,
        values: impl IntoIterator<Item = impl ToString>,
    ) -> Self {
        for value in values {
            self.conditions.push((key.to_owned(), value.to_string()));
        }
        self
    }

    pub(crate) fn with_algorithm<A: Algorithm>(self, algorithm: A) -> Self {
        self.with(A::CONDITION_KEY, algorithm)
    }

    pub(crate) fn with_context(mut self, context: &EncryptionContext) -> Self {
        for (name, value) in context {
            self = self.with(&format!("kms:EncryptionContext:{name}"), value);
        }
        self.with_all("kms:EncryptionContextKeys", context.keys())
    }

    /// Runs a transaction on the owner's rows, and repeats it after a write conflict.
    pub(crate) async fn transact<T>(
        &self,
        run: &(dyn Fn(&mut Transaction<'_>) -> Result<T> + Sync),
    ) -> Result<T> {
        let now_ms = self.host.now_ms();
        self.host.identity().change(self.owner, now_ms, run).await
    }

    pub(crate) fn arn(&self, resource: &str) -> String {
        self.arn_in(self.region, resource)
    }

    pub(crate) fn arn_in(&self, region: &str, resource: &str) -> String {
        let partition = self.caller.region.partition();
        format!("arn:{partition}:kms:{region}:{}:{resource}", self.owner)
    }

    pub(crate) fn key_arn(&self, key: &Key) -> String {
        self.arn_in(&key.region, &format!("key/{}", key.id))
    }

    pub(crate) fn root_arn(&self, account: AccountId) -> String {
        format!("arn:{}:iam::{account}:root", self.caller.region.partition())
    }

    /// An error whose message starts with the key's ARN.
    pub(crate) fn key_error(&self, kind: ErrorKind, key: &Key, problem: &str) -> Failure {
        kind.error(format!("{} {problem}", self.key_arn(key)))
            .into()
    }

    pub(crate) fn alias_row_name(&self, name: &str) -> String {
        format!("{}/{}/{name}", self.owner, self.region)
    }

    pub(crate) fn find_alias(&self, tx: &Transaction<'_>, name: &str) -> Result<Alias, AwsError> {
        let missing = || format!("Alias {} is not found.", self.arn(name));
        tx.find(&self.alias_row_name(name))
            .ok_or_else(|| ErrorKind::NotFound.error(missing()))
    }

    /// Looks up a key id, an alias or the ARN of either, without authorizing the caller.
    pub(crate) fn find_key(&self, tx: &Transaction<'_>, key_id: &str) -> Result<Key, AwsError> {
        let name = resource_name(key_id);
        let id = if name.starts_with("alias/") {
            self.find_alias(tx, name)?.key_id
        } else {
            name.strip_prefix("key/").unwrap_or(name).to_lowercase()
        };
        let mut digits = id.strip_prefix(MULTI_REGION_PREFIX).unwrap_or(&id).chars();
        if id.len() != KEY_ID_CHARS || !digits.all(|c| c == '-' || c.is_ascii_hexdigit()) {
            return Err(ErrorKind::NotFound.error(format!("Invalid keyId '{name}'")));
        }
        let key = tx.find::<Key>(&Key::row_name(self.region, &id));
        let missing = || format!("Key '{}' does not exist", self.arn(&format!("key/{id}")));
        key.filter(|key| !key.is_deleted(tx.now_ms()))
            .ok_or_else(|| ErrorKind::NotFound.error(missing()))
    }

    pub(crate) fn check_enabled(&self, key: &Key) -> Result<(), AwsError> {
        let (kind, state) = match key.state(self.host.now_ms()) {
            KeyState::Enabled => return Ok(()),
            KeyState::PendingDeletion => (ErrorKind::KMSInvalidState, "pending deletion"),
            KeyState::PendingImport => (ErrorKind::KMSInvalidState, "pending import"),
            _ => (ErrorKind::Disabled, "disabled"),
        };
        Err(kind.error(format!("{} is {state}.", self.key_arn(key))))
    }

    /// Checks that the key is enabled and supports the algorithm.
    pub(crate) fn check_usable<A: Algorithm>(&self, key: &Key, algorithm: A) -> Result<()> {
        self.check_enabled(key)?;
        let (spec, usage, action) = (key.spec(), key.usage(), self.action);
        if usage != A::USAGE {
            let problem = format!("key usage is {usage} which is not valid for {action}.");
            return Err(self.key_error(ErrorKind::InvalidKeyUsage, key, &problem));
        }
        if !A::supported_by(spec).contains(&algorithm) {
            let message = format!("Algorithm {algorithm} is incompatible with key spec {spec}.");
            return Err(ErrorKind::InvalidKeyUsage.error(message).into());
        }
        Ok(())
    }
}

/// The resource part of an ARN; any other text is returned unchanged.
pub(crate) fn resource_name(key_id: &str) -> &str {
    match key_id.strip_prefix("arn:") {
        Some(fields) => fields.splitn(5, ':').last().unwrap_or_default(),
        None => key_id,
    }
}

pub(crate) fn paging(marker: &Option<String>, limit: Option<u32>) -> Paging<'_> {
    Paging {
        marker: marker.as_deref(),
        max: Some(limit.unwrap_or(PAGE_ITEMS_DEFAULT) as usize),
    }
}

pub(crate) fn invalid(message: impl Into<String>) -> Failure {
    ErrorKind::Validation.error(message.into()).into()
}

/// Ends a dry run once the request has passed its checks.
pub(crate) fn stop_if_dry_run(dry_run: Option<bool>) -> Result<()> {
    if dry_run == Some(true) {
        let message = "The request would have succeeded, but the DryRun option is set.";
        return Err(ErrorKind::DryRunOperation.error(message).into());
    }
    Ok(())
}

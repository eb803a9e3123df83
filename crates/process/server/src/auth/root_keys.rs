//! `auth/root-key` and `auth/revoke-root-keys`. Each changes an account's keys in one transaction.

use levada_admin_model::auth::{Revocation, RootKey};
use levada_host::Host;
use levada_identity::{Identity, IdentityError, Transaction};
use levada_types::AccountId;

/// Creates a root key. With `replace`, it first revokes the existing ones.
pub(super) async fn create(
    host: &Host,
    identity: &Identity,
    account: AccountId,
    replace: bool,
) -> Result<RootKey, IdentityError> {
    let create = |tx: &mut Transaction<'_>| {
        let revoked = replace.then(|| tx.revoke_root_keys()).transpose()?;
        Ok::<_, IdentityError>((revoked, tx.create_root_key()?))
    };
    let (revoked, created) = identity.change(account, host.now_ms(), create).await?;
    Ok(RootKey {
        account: account.to_string(),
        access_key_id: created.id,
        secret_access_key: created.key.secret,
        revocation: revoked.map(|ids| revocation(host, account, ids)),
    })
}

/// Revokes all root keys, and the sessions that they have issued.
pub(super) async fn revoke(
    host: &Host,
    identity: &Identity,
    account: AccountId,
) -> Result<Revocation, IdentityError> {
    let revoked = identity.change(account, host.now_ms(), |tx| tx.revoke_root_keys());
    Ok(revocation(host, account, revoked.await?))
}

fn revocation(host: &Host, account: AccountId, revoked_key_ids: Vec<String>) -> Revocation {
    let configured = host.identity().configured_root_key(account);
    Revocation {
        account: account.to_string(),
        revoked_key_ids,
        configured_key_id: configured.map(str::to_owned),
    }
}

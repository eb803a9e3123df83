//! Identity providers: verifying their tokens, and single sign-on (ADR 92).

mod sign_in;

use levada_identity::{IdentityError, WebIdentity, WebToken};
use levada_policy::iam;
use levada_types::{AccountId, boxed};

pub use self::sign_in::{Challenge, SignIn, SignInError, SingleSignOn};
use crate::{Caller, Host};

/// Verifies a token with an account's provider. Keys that were loaded manually take the place of discovery.
///
/// # Errors
/// The account does not trust the token's issuer, or the token is invalid.
#[boxed]
pub async fn verify(
    host: &Host,
    caller: &Caller,
    account: AccountId,
    token: &WebToken<'_>,
) -> Result<WebIdentity, IdentityError> {
    let provider = host
        .identity()
        .read(account, host.now_ms(), |tx| tx.provider_of(token));
    let provider = provider.await?;
    let mut discovered = None;
    if provider.keys.is_empty() {
        let issuer = format!("https://{}", provider.name);
        let is_usable = |keys: &str| !token.needs_other_keys(keys);
        // The cause of a failure is only logged, because the caller is not authenticated.
        let found = host.discovery.get(&issuer, &is_usable);
        discovered = levada_outbound::on_behalf_of(account, found).await.ok();
    }
    let keys = discovered
        .as_ref()
        .map_or(&provider.keys, |found| &found.keys);
    let scope = (caller.region.partition(), account);
    let identity = token.verify(scope, &provider, keys, host.now_ms())?;
    caller.set_web_user(&identity.user);
    Ok(identity)
}

/// The condition keys of a request to assume a role with a token, apart from the token's claims.
pub fn trust_context(host: &Host, caller: &Caller, session_name: &str) -> iam::Context {
    let mut context = host.access.with_request_keys(iam::Context::new(), caller);
    context.insert("sts:RoleSessionName", session_name);
    context
}

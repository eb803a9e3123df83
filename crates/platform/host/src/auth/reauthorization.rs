//! Authorizes a caller again while its connection stays open, so that a revoked key or permission also ends work in flight.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use levada_identity::AuthMode;
use levada_wire::AwsError;

use crate::auth::caller::Caller;
use crate::failure::Failure;
use crate::host::Host;

/// The interval between two checks. Together with [`CHECK_TIMEOUT`] it stays below the 10 s that
/// docs/operations/security.md promises.
pub const REAUTHORIZE_INTERVAL: Duration = Duration::from_secs(3);
/// The interval for long polls, which are numerous and mostly idle.
const POLL_REAUTHORIZE_INTERVAL: Duration = Duration::from_secs(5);
/// A check that takes longer counts as failed.
const CHECK_TIMEOUT: Duration = Duration::from_secs(6);

impl Host {
    /// The caller with its current policies, under the cluster's current mode. Reads only the local catalog.
    ///
    /// # Errors
    /// Under `enforce`: the key is inactive, deleted or expired, its user or role is deleted, the connection was opened without
    /// authentication, or this node's catalog is stale.
    pub fn reauthenticate(&self, caller: &Caller) -> Result<Caller, AwsError> {
        let identity = self.identity();
        let current = || {
            let before = caller.principal();
            let before = before.ok_or_else(AwsError::missing_authentication_token)?;
            let now_ms = self.now_ms();
            if before.is_expired(now_ms) {
                return Err(AwsError::expired_token());
            }
            let current = identity.refresh(before, now_ms);
            current.ok_or_else(AwsError::invalid_client_token_id)
        };
        let caller = caller.clone().unauthenticated();
        match identity.mode() {
            AuthMode::Open => Ok(caller),
            AuthMode::Report => Ok(match current() {
                Ok(principal) => caller.authenticated_as(principal, true),
                Err(_) => caller,
            }),
            AuthMode::Enforce if !identity.is_current() => Err(AwsError::service_unavailable()),
            AuthMode::Enforce => Ok(caller.authenticated_as(current()?, false)),
        }
    }

    /// Like [`Self::until_revoked`] for a long poll. It allocates nothing, and `authorize` must not wait.
    pub async fn until_poll_revoked(
        &self,
        caller: &Caller,
        authorize: impl Fn(&Caller) -> Result<(), Failure>,
    ) -> Failure {
        loop {
            tokio::time::sleep(POLL_REAUTHORIZE_INTERVAL).await;
            let current = self.reauthenticate(caller).map_err(Failure::from);
            if let Err(failure) = current.and_then(|current| authorize(&current)) {
                return failure;
            }
        }
    }

    /// Resolves, with the reason, once the caller has lost its access. `authorize` gets the [refreshed](Self::reauthenticate) caller;
    /// it must look the resource up again and repeat the check that admitted the request.
    pub fn until_revoked<F>(
        &self,
        caller: &Caller,
        authorize: impl Fn(Arc<Self>, Caller) -> F + Send + 'static,
    ) -> BoxFuture<'static, Failure>
    where
        F: Future<Output = Result<(), Failure>> + Send + 'static,
    {
        let (host, caller) = (self.handle(), caller.clone());
        Box::pin(async move {
            loop {
                tokio::time::sleep(REAUTHORIZE_INTERVAL).await;
                let Some(host) = host.upgrade() else {
                    return AwsError::service_unavailable().into();
                };
                let deadline = tokio::time::Instant::now() + CHECK_TIMEOUT;
                // Fails on a node that is cut off, whose local replicas could otherwise keep serving a revoked reader.
                if let Err(error) = host.is_auth_enforced().await {
                    return error.into();
                }
                let check = match host.reauthenticate(&caller) {
                    Ok(current) => authorize(host, current),
                    Err(error) => return error.into(),
                };
                match tokio::time::timeout_at(deadline, check).await {
                    Ok(Ok(())) => {}
                    Ok(Err(failure)) => return failure,
                    Err(_) => return AwsError::service_unavailable().into(),
                }
            }
        })
    }
}

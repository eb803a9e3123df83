//! Asymmetric cryptography, on blocking threads. An RSA operation takes milliseconds and key generation takes seconds, so the
//! process limits how many run at once.

use std::time::Duration;

use levada_keys::{KeyError, Pair};
use levada_wire::AwsError;
use tokio::sync::Semaphore;

use crate::model::Key;
use crate::shapes::{ErrorKind, KeySpec};
use crate::specs::Primitive;

const CONCURRENT_OPERATIONS_MAX: usize = 4;
const CONCURRENT_GENERATIONS_MAX: usize = 1;
/// A request that waits this long for a permit is throttled.
const PERMIT_TIMEOUT: Duration = Duration::from_secs(20);

static OPERATIONS: Semaphore = Semaphore::const_new(CONCURRENT_OPERATIONS_MAX);
static GENERATIONS: Semaphore = Semaphore::const_new(CONCURRENT_GENERATIONS_MAX);

/// A new key pair in DER.
pub(crate) struct GeneratedKeyPair {
    pub(crate) private: Vec<u8>,
    pub(crate) public: Vec<u8>,
}

/// Generates a key pair. It takes the spec by name, because the API model has three enums for it.
pub(crate) async fn generate(spec: &str) -> Result<GeneratedKeyPair, AwsError> {
    let Some(Primitive::Pair(kind)) = KeySpec::from_name(spec).map(KeySpec::primitive) else {
        return Err(AwsError::internal_failure());
    };
    let generated = run_limited(&GENERATIONS, move || {
        let private = Pair::generate(kind).ok()?;
        let public = Pair::new(kind, &private).public().ok()?;
        Some(GeneratedKeyPair { private, public })
    });
    generated.await?.ok_or_else(AwsError::internal_failure)
}

/// Runs an operation with a key's pair. Returns `None` if the operation fails or the key is symmetric.
pub(crate) async fn with_pair<T: Send + 'static>(
    key: &Key,
    operation: impl FnOnce(Pair<'_>) -> Result<T, KeyError> + Send + 'static,
) -> Result<Option<T>, AwsError> {
    let Primitive::Pair(kind) = key.spec().primitive() else {
        return Ok(None);
    };
    let secret = key.secret().ok_or_else(AwsError::internal_failure)?;
    run(move || operation(Pair::new(kind, &secret)).ok()).await
}

pub(crate) async fn run<T: Send + 'static>(
    operation: impl FnOnce() -> T + Send + 'static,
) -> Result<T, AwsError> {
    run_limited(&OPERATIONS, operation).await
}

async fn run_limited<T: Send + 'static>(
    permits: &'static Semaphore,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, AwsError> {
    let Ok(Ok(permit)) = tokio::time::timeout(PERMIT_TIMEOUT, permits.acquire()).await else {
        let message = "You have exceeded the rate at which you may call KMS. Reduce the frequency of your calls.";
        return Err(ErrorKind::Throttling.error(message));
    };
    let task = tokio::task::spawn_blocking(move || {
        // Held until the work ends, even if the request is cancelled.
        let _permit = permit;
        work()
    });
    task.await.map_err(|_| AwsError::internal_failure())
}

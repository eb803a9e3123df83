//! Signs notification envelopes lazily: for a queue when the message is received, and for an endpoint at each attempt.
//! Publishers thus never wait for a signature, and unread messages are never signed.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use levada_types::boxed;
use levada_wire::message::StoredMessage;
use sha2::{Digest as _, Sha256};
use tokio::sync::{OnceCell, Semaphore};
use tokio::time::Instant;

use crate::limits::{CACHED_SIGNATURES_MAX, SIGNING_CORES_DIVISOR};
use crate::signer::MessageSigner;
use crate::signing_load::SigningLoad;

/// The signature version, and the digest of the signed text.
type SignatureKey = (u8, [u8; 32]);

/// A signature, which the first task that needs it computes.
type SignatureCell = Arc<OnceCell<String>>;

/// Signs envelopes on blocking threads. A message that went to many queues is signed once for all receivers on this
/// node.
#[derive(Debug)]
pub(crate) struct DocumentSigner {
    signer: Arc<dyn MessageSigner>,
    permits: Arc<Semaphore>,
    recent: Mutex<SignatureCache>,
    threads: usize,
    load: Mutex<SigningLoad>,
}

/// A cache of recent signatures in two generations. When the new one is full, the old one is dropped.
#[derive(Debug, Default)]
struct SignatureCache {
    new: HashMap<SignatureKey, SignatureCell>,
    old: HashMap<SignatureKey, SignatureCell>,
}

impl SignatureCache {
    fn get(&mut self, key: SignatureKey) -> SignatureCell {
        // A hit in the old generation is not copied to the new one. That would make a lagging consumer evict the
        // signatures that it needs next.
        if let Some(cell) = self.new.get(&key).or_else(|| self.old.get(&key)) {
            return Arc::clone(cell);
        }
        if self.new.len() >= CACHED_SIGNATURES_MAX / 2 {
            self.old = std::mem::take(&mut self.new);
        }
        let cell = SignatureCell::default();
        self.new.insert(key, Arc::clone(&cell));
        cell
    }
}

impl DocumentSigner {
    /// Creates a signer for `ReceiveMessage`. It uses all cores, because callers are waiting.
    pub(crate) fn for_receivers(signer: Arc<dyn MessageSigner>) -> Self {
        Self::new(signer, cores())
    }

    /// Creates a signer for pushed messages. It uses only some cores, and leaves the rest for requests.
    pub(crate) fn for_endpoints(signer: Arc<dyn MessageSigner>) -> Self {
        Self::new(signer, (cores() / SIGNING_CORES_DIVISOR).max(1))
    }

    fn new(signer: Arc<dyn MessageSigner>, thread_count: usize) -> Self {
        Self {
            signer,
            permits: Arc::new(Semaphore::new(thread_count)),
            recent: Mutex::default(),
            threads: thread_count,
            load: Mutex::default(),
        }
    }

    fn load(&self) -> MutexGuard<'_, SigningLoad> {
        self.load.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The number of signatures computed, excluding cache hits.
    pub(crate) fn signatures(&self) -> u64 {
        self.load().signatures
    }

    /// The recent utilization of the signing threads, from 0 to 1.
    pub(crate) fn utilization(&self) -> f64 {
        (self.load().busy_threads(Instant::now()) / self.threads as f64).min(1.0)
    }

    /// Signs a message if it is delivered in an envelope that has no signature yet. On failure, it stays unsigned.
    #[boxed]
    pub(crate) async fn sign(&self, message: &mut StoredMessage) {
        if !message.lacks_signature() {
            return;
        }
        let Some(notification) = &mut message.notification else {
            return;
        };
        let Some(version) = notification.unsigned_version() else {
            return;
        };
        let text = std::str::from_utf8(&message.body).unwrap_or_default();
        if let Some(signature) = self
            .signature(notification.string_to_sign(text), version)
            .await
        {
            notification.signature = signature;
            let name = self.signer.certificate_name();
            notification.signing_cert_url = format!("{}/{name}", notification.base_url);
        }
    }

    async fn signature(&self, text: String, version: u8) -> Option<String> {
        let key = (version, Sha256::digest(&text).into());
        let cell = self
            .recent
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .get(key);
        let compute_signature = || async {
            // Can't fail: the semaphore is never closed.
            let permit = Arc::clone(&self.permits).acquire_owned().await;
            let signer = Arc::clone(&self.signer);
            let signed = levada_worker::compute(move || {
                let started = Instant::now();
                let signature = signer.sign(&text, version);
                let elapsed = started.elapsed();
                drop(permit);
                (signature, elapsed)
            });
            let (signature, elapsed) = signed.await.map_err(drop)?;
            self.load().record(Instant::now(), elapsed);
            signature.ok_or(())
        };
        // After a failure, the next caller retries.
        cell.get_or_try_init(compute_signature).await.ok().cloned()
    }
}

fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, std::num::NonZero::get)
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use crate::codec::StoredNotification;

    use super::*;

    /// A signer that counts its calls.
    #[derive(Debug, Default)]
    struct CountingSigner(AtomicUsize);

    impl MessageSigner for CountingSigner {
        fn sign(&self, text: &str, version: u8) -> Option<String> {
            self.0.fetch_add(1, Ordering::Relaxed);
            Some(format!("{version} {}", text.len()))
        }

        fn certificate_name(&self) -> String {
            "c.pem".into()
        }

        fn certificate_pem(&self) -> String {
            String::new()
        }
    }

    fn message(id: usize, subscription_arn: &'static str) -> StoredMessage {
        StoredMessage {
            body: "hello".into(),
            subscription_arn: subscription_arn.into(),
            notification: Some(StoredNotification {
                message_id: id.to_string(),
                signature_version: 1,
                base_url: "http://here".into(),
                ..StoredNotification::default()
            }),
            ..StoredMessage::default()
        }
    }

    #[tokio::test]
    async fn message_is_signed_once_for_all_queues() {
        let counting = Arc::new(CountingSigner::default());
        let signer = DocumentSigner::for_receivers(counting.clone());
        let (mut first, mut second, mut raw) = (message(0, "a"), message(0, "b"), message(0, ""));
        tokio::join!(
            signer.sign(&mut first),
            signer.sign(&mut second),
            signer.sign(&mut raw)
        );
        assert_eq!(counting.0.load(Ordering::Relaxed), 1);
        let signed = first.notification.unwrap();
        assert!(signed.signature.starts_with("1 "));
        assert_eq!(signed.signing_cert_url, "http://here/c.pem");
        assert_eq!(second.notification, Some(signed));
        assert_eq!(raw, message(0, ""));
    }

    #[test]
    fn bounded_signature_cache_still_serves_lagging_consumer() {
        let key = |id: usize| -> SignatureKey { (1, Sha256::digest(id.to_le_bytes()).into()) };
        let mut recent = SignatureCache::default();
        for id in 0..2 * CACHED_SIGNATURES_MAX {
            recent.get(key(id)).set(String::new()).unwrap();
            let lagging = id.saturating_sub(CACHED_SIGNATURES_MAX / 2);
            assert!(recent.get(key(lagging)).initialized(), "{id}");
        }
        assert!(recent.new.len() + recent.old.len() <= CACHED_SIGNATURES_MAX);
    }
}

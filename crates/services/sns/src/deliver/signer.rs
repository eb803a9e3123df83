//! This node's key for signing notifications.

use std::path::Path;
use std::sync::Arc;
use std::time::SystemTime;

use levada_types::boxed;
use tracing::error;

use crate::sign::{SignatureVersion, Signer, SigningError};
use crate::signer::MessageSigner;

/// The key's directory, below the data directory.
const KEY_DIRECTORY: &str = "sns";

/// A node's key and certificate.
#[derive(Clone, Debug)]
pub struct NodeSigner(Arc<Signer>);

impl NodeSigner {
    /// Reads the node's key, or generates one, which can take a few seconds.
    #[boxed]
    pub async fn open(data_dir: &Path, now: SystemTime) -> Result<Self, SigningError> {
        let directory = data_dir.join(KEY_DIRECTORY);
        let opened = tokio::task::spawn_blocking(move || Signer::open(&directory, now)).await;
        let opened = opened.map_err(|error| SigningError::KeyGeneration(error.to_string()))?;
        Ok(Self(Arc::new(opened?)))
    }

    /// The file's name in the certificate's URL.
    pub fn name(&self) -> String {
        self.0.certificate_name()
    }

    /// The certificate.
    pub fn pem(&self) -> String {
        self.0.certificate_pem().to_owned()
    }
}

impl MessageSigner for NodeSigner {
    fn sign(&self, text: &str, version: u8) -> Option<String> {
        let version = match version {
            2 => SignatureVersion::V2,
            _ => SignatureVersion::V1,
        };
        let signed = self.0.sign(text, version);
        if let Err(error) = &signed {
            error!(%error, "failed to sign a message; delivering it unsigned");
        }
        signed.ok()
    }

    fn certificate_name(&self) -> String {
        self.name()
    }

    fn certificate_pem(&self) -> String {
        self.pem()
    }
}

//! Signatures of notifications. The server provides a [`MessageSigner`].

use crate::codec::Signature;

/// Signs messages to subscribers.
pub trait MessageSigner: std::fmt::Debug + Send + Sync {
    /// Signs a text with version 1 (SHA1withRSA) or 2 (SHA256withRSA). Returns the signature in base64, or `None` on
    /// failure.
    fn sign(&self, text: &str, version: u8) -> Option<String>;

    /// The file's name in the certificate's URL: `SimpleNotificationService-<id>.pem`.
    fn certificate_name(&self) -> String;

    /// The certificate, in PEM form.
    fn certificate_pem(&self) -> String;
}

/// A message signature, with its version and certificate URL.
#[derive(Clone, Debug)]
pub(crate) struct Signed {
    /// The signature version: 1 or 2.
    pub(crate) version: u8,
    /// The signature in base64.
    pub(crate) signature: String,
    /// The certificate's URL.
    pub(crate) certificate_url: String,
}

impl Signed {
    /// Returns the signature fields of an envelope.
    pub(crate) fn signature(&self) -> Signature<'_> {
        Signature {
            version: self.version,
            signature: &self.signature,
            signing_cert_url: &self.certificate_url,
        }
    }
}

/// Signs a text; `None` if the key fails.
pub(crate) fn sign(
    signer: &dyn MessageSigner,
    base_url: &str,
    text: &str,
    version: u8,
) -> Option<Signed> {
    Some(Signed {
        version,
        signature: signer.sign(text, version)?,
        certificate_url: format!("{base_url}/{}", signer.certificate_name()),
    })
}

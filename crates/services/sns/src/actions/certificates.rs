//! Serves the certificates of message signatures. Each node signs with its own key, and puts its certificate into the
//! shared store, so that every node can serve it.
//!
//! A signed message contains the URL of its certificate, and can be verified by any client at any later time.

use crate::certificates;
use http::StatusCode;
use tracing::debug;

use levada_host::Host;
use levada_host::web::response::{self, HttpResponse};

pub(crate) const CERTIFICATE_PREFIX: &str = "/SimpleNotificationService-";
const CONTENT_TYPE: &str = "application/x-pem-file";
/// Maximum length of a path that is looked up. The paths of real certificates are shorter.
const PATH_LEN_MAX: usize = 128;

/// Serves the certificate that a path names.
pub(crate) async fn certificate_page(
    host: &Host,
    local_signer: &dyn crate::signer::MessageSigner,
    path: &str,
) -> HttpResponse {
    let name = path.trim_start_matches('/');
    if local_signer.certificate_name() == name {
        return response::page(StatusCode::OK, CONTENT_TYPE, local_signer.certificate_pem());
    }
    let is_certificate = path.ends_with(".pem") && path.len() <= PATH_LEN_MAX;
    let found = if is_certificate {
        certificates::find(host.broker(), name).await
    } else {
        Ok(None)
    };
    match found {
        Ok(Some(pem)) => response::page(StatusCode::OK, CONTENT_TYPE, pem),
        Ok(None) => response::page(StatusCode::NOT_FOUND, "text/plain", "no such certificate\n"),
        Err(error) => {
            debug!(%error, name, "failed to look up a signing certificate");
            let text = "the certificate is temporarily unavailable; retry later\n";
            response::page(StatusCode::SERVICE_UNAVAILABLE, "text/plain", text)
        }
    }
}

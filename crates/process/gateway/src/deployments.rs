//! Prevents web pages from deploying code to a local node that does not enforce authentication.
//!
//! This is stricter than `browsers.rs`, which accepts pages on the loopback and the configured origins. The check applies even while
//! no function host runs, because one can be started later.

use http::header::HOST;
use http::request::Parts;
use levada_host::web::hostnames::host_of;
use levada_identity::AuthMode;
use levada_wire::AwsError;

use crate::browsers::is_browser;
use crate::front::Gateway;

impl Gateway {
    /// Rejects a deployment that a web page may have sent.
    pub(crate) fn check_deployment(&self, head: &Parts, action: &str) -> Result<(), AwsError> {
        // Without --dev, a reachable node runs code only under `enforce`, where a page would need an access key.
        if (self.options.auth.is_reachable && !self.options.shared.is_dev)
            || self
                .identity()
                .is_ok_and(|identity| identity.mode() == AuthMode::Enforce)
        {
            return Ok(());
        }
        self.reject_web_pages(
            head,
            action,
            "can deploy code without authentication (see `levada auth mode enforce`)",
        )
    }

    /// Rejects a request from any web page, including the configured origins. `risk` describes the action.
    pub(crate) fn reject_web_pages(
        &self,
        head: &Parts,
        action: &str,
        risk: &str,
    ) -> Result<(), AwsError> {
        if is_browser(head) {
            return Err(AwsError::access_denied(format!(
                "{action} {risk}, so web pages cannot call it. Use a command-line tool or an SDK."
            )));
        }
        let header = head.headers.get(HOST).and_then(|host| host.to_str().ok());
        let host = host_of(header.or(head.uri.host()).unwrap_or_default());
        if !self.browsers.is_trusted_host(&host) {
            return Err(AwsError::access_denied(format!(
                "{action} requests for the host {host:?} are blocked to prevent DNS rebinding. Use localhost, or set public_url if this host name is yours."
            )));
        }
        Ok(())
    }
}

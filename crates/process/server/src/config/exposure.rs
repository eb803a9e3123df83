//! Decides whether a node that does not enforce authentication may run uploaded code.

use std::os::unix::fs::FileTypeExt as _;
use std::path::Path;

use levada_gateway::AuthMode;
use levada_host::web::hostnames::{is_loopback, url_host};
use rustix::fs::{Access, access};

use super::{Config, ConfigError};

/// The default sockets of Docker and Podman. Testcontainers' LocalStack modules mount the first.
const ENGINE_SOCKETS: [&str; 3] = [
    "/var/run/docker.sock",
    "/run/docker.sock",
    "/run/podman/podman.sock",
];

impl Config {
    /// Why callers other than this machine's programs can reach the node, if they can.
    pub(crate) fn exposure(&self) -> Option<&'static str> {
        let allows_remote = self.dev.is_enabled() && self.dev.allow_remote_code;
        if !allows_remote && is_remote_url(self.public_url.as_deref()) {
            Some("public_url indicates that other machines can reach the node")
        } else if !allows_remote && self.is_reachable {
            Some("other machines can reach the node")
        } else if "*"
            .parse()
            .is_ok_and(|any| self.cors_origins.contains(&any))
        {
            // Any site could replace a package or a template in a bucket.
            Some("http.cors_origins lets every web site call the node")
        } else {
            None
        }
    }

    /// Whether a cluster that this node creates requires access keys.
    pub(crate) fn enforces_initially(&self) -> bool {
        self.auth
            .map_or(self.is_reachable, |mode| mode == AuthMode::Enforce)
    }

    /// Rejects `dev.allow_remote_code` if it would let unauthenticated callers control a container engine, and so its machine.
    ///
    /// The sandbox is no protection, because hot reload can mount the socket's directory.
    pub(super) fn check_engine_socket(
        &self,
        variable: &impl Fn(&str) -> Option<String>,
    ) -> Result<(), ConfigError> {
        if !(self.dev.allow_remote_code && self.run_functions && self.is_reachable)
            || self.enforces_initially()
        {
            return Ok(());
        }
        let urls = ["DOCKER_HOST", "CONTAINER_HOST"].map(variable);
        let mut sockets = urls
            .iter()
            .filter_map(|url| url.as_deref()?.strip_prefix("unix://"))
            .chain(ENGINE_SOCKETS);
        match sockets.find(|path| is_writable_socket(Path::new(path))) {
            None => Ok(()),
            Some(socket) => Err(ConfigError::Inconsistent(format!(
                "dev.allow_remote_code (LEVADA_DEV_ALLOW_REMOTE_CODE) would let anyone who can reach the port control the host through {socket}. Levada does not need this socket: remove its mount or this user's access to it, or set auth to enforce"
            ))),
        }
    }
}

fn is_writable_socket(path: &Path) -> bool {
    path.metadata()
        .is_ok_and(|metadata| metadata.file_type().is_socket())
        && access(path, Access::WRITE_OK).is_ok()
}

/// Whether `public_url` names another host than this machine's loopback.
pub(super) fn is_remote_url(public_url: Option<&str>) -> bool {
    let is_local = |host: String| is_loopback(&host) || host == "localhost.localstack.cloud";
    public_url.is_some_and(|url| !url_host(url).is_some_and(is_local))
}

//! The client's errors, and how callers classify them.

/// Why a request failed, or could not be made.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Error {
    /// There was no complete response. The server may have executed the request.
    #[error("request to {endpoint} failed: {cause}")]
    Transport {
        /// The server.
        endpoint: String,
        /// The innermost cause.
        cause: String,
    },
    /// An error response of an AWS API.
    #[error(
        "{endpoint}: {action} failed with {status} {code}: {message}{}",
        credentials_hint(code)
    )]
    Service {
        /// The server.
        endpoint: String,
        /// The action, or else the path.
        action: String,
        /// The HTTP status.
        status: u16,
        /// The error code, without its namespace.
        code: String,
        /// The server's message.
        message: String,
    },
    /// An error response of the admin API.
    #[error("{message}")]
    Admin {
        /// The HTTP status.
        status: u16,
        /// The node's message.
        message: String,
    },
    /// A response that does not belong to the protocol.
    #[error("{endpoint} sent an unexpected response with status {status}; check the endpoint")]
    Unexpected {
        /// The server.
        endpoint: String,
        /// The HTTP status.
        status: u16,
    },
    /// Credentials that worked have expired, and could not be refreshed.
    #[error("failed to refresh expired credentials: {0}")]
    Refresh(String),
    /// A setting or a value cannot be used.
    #[error("{0}")]
    Invalid(String),
}

/// The codes with which services reject a request's credentials.
const CREDENTIAL_CODES: [&str; 9] = [
    "ExpiredToken",
    "ExpiredTokenException",
    "IncompleteSignature",
    "InvalidAccessKeyId",
    "InvalidClientTokenId",
    "InvalidSignatureException",
    "MissingAuthenticationToken",
    "SignatureDoesNotMatch",
    "UnrecognizedClientException",
];

fn credentials_hint(code: &str) -> &'static str {
    if CREDENTIAL_CODES.contains(&code) {
        "; check AWS_PROFILE, or AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_SESSION_TOKEN"
    } else {
        ""
    }
}

impl Error {
    /// The HTTP status, if there was a response.
    pub const fn status(&self) -> Option<u16> {
        match self {
            Self::Service { status, .. }
            | Self::Admin { status, .. }
            | Self::Unexpected { status, .. } => Some(*status),
            Self::Transport { .. } | Self::Refresh(_) | Self::Invalid(_) => None,
        }
    }

    /// AWS's error code; empty for other errors.
    pub fn code(&self) -> &str {
        match self {
            Self::Service { code, .. } => code,
            _ => "",
        }
    }

    /// Whether the resource does not exist.
    pub fn is_missing(&self) -> bool {
        self.code().ends_with("NonExistentQueue")
            || matches!(
                self.code(),
                "QueueDoesNotExist" | "NotFound" | "ResourceNotFoundException"
            )
    }

    /// Whether the server lacks the service or the action. Each server reports that differently.
    pub fn is_unsupported(&self) -> bool {
        matches!(self, Self::Unexpected { .. })
            || matches!(self.status(), Some(404 | 501))
            || self.code().starts_with("UnknownOperation")
            || matches!(
                self.code(),
                "InvalidAction" | "UnsupportedOperation" | "NotImplemented"
            )
    }

    /// Whether the credentials are valid, but lack a permission.
    pub fn is_denied(&self) -> bool {
        self.code().starts_with("AccessDenied") || self.code() == "AuthorizationError"
    }

    /// Whether an idempotent request may succeed later, or at another node.
    pub fn is_retryable(&self) -> bool {
        matches!(self, Self::Transport { .. } | Self::Refresh(_))
            || matches!(self.status(), Some(500..))
            || self.is_throttled()
    }

    pub(crate) fn is_throttled(&self) -> bool {
        matches!(self.status(), Some(429 | 503))
            || self.code().starts_with("Throttl")
            || matches!(
                self.code(),
                "LimitExceededException"
                    | "ClientLimitExceededException"
                    | "ProvisionedThroughputExceededException"
                    | "RequestThrottled"
            )
    }

    pub(crate) fn is_unauthorized(&self) -> bool {
        matches!(self.status(), Some(401 | 403)) || CREDENTIAL_CODES.contains(&self.code())
    }

    /// The message for a command that expects a node at its `--endpoint`.
    pub fn with_node_hint(&self) -> String {
        const OTHER: &str = "specify a different address with --endpoint or LEVADA_ENDPOINT";
        match self {
            Self::Transport { endpoint, cause } if cause.contains("certificate") => format!(
                "failed to verify {endpoint} ({cause}); specify its CA certificate with \
                 --ca-bundle, AWS_CA_BUNDLE or the profile's ca_bundle"
            ),
            Self::Transport { endpoint, cause } => format!(
                "cannot reach a node at {endpoint} ({cause}); start one with `levada serve`, or \
                 {OTHER}"
            ),
            Self::Unexpected { endpoint, status } => format!(
                "the server at {endpoint} is not a Levada node, or runs an incompatible version \
                 (HTTP status {status}); {OTHER}"
            ),
            other => other.to_string(),
        }
    }
}

/// The message of an error's innermost source. The layers above it add nothing that helps a user.
pub fn root_cause(error: &(dyn std::error::Error + 'static)) -> String {
    let innermost = std::iter::successors(Some(error), |error| (*error).source()).last();
    innermost.unwrap_or(error).to_string()
}

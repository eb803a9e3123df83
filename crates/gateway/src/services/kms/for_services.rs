//! The key that a queue, a topic or a stream names: whether it is there and usable, and whether a caller may use it.
//!
//! Nothing is encrypted by it. It is asked at each request, in this node's copy of the catalog.

use levada_identity::Transaction;
use levada_types::{AccountId, Region};
use levada_wire::AwsError;
use levada_wire::kms::{Action, KmsErrorKind as Kind, Request};

use super::grants::{CONTEXT, CONTEXT_KEYS};
use super::{Call, place_of_arn};
use crate::caller::Caller;
use crate::clock;
use crate::encryption::Encryption;
use crate::front::Gateway;

/// What the aliases of the services' own keys begin with.
const OF_SERVICES: &str = "alias/aws/";

/// What a service would ask of KMS for its caller.
#[derive(Clone, Copy, Debug)]
pub(crate) struct KeyUse<'a> {
    /// An id, an alias, or the ARN of one of them.
    pub(crate) key: &'a str,
    /// As in ARNs: `sqs`.
    pub(crate) service: &'a str,
    /// The account and the region of what names the key.
    pub(crate) place: (AccountId, &'a Region),
    /// The service's encryption context: a name, and the ARN of what names the key.
    pub(crate) context: (&'a str, &'a str),
    /// What the caller must be allowed.
    pub(crate) operations: &'a [Action],
}

/// What is wrong with a key. Each service has errors of its own for these.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KeyProblem {
    NotFound,
    AccessDenied,
    Disabled,
    /// It is to be deleted, or has no material.
    InvalidState,
    /// It is not symmetric.
    InvalidUsage,
}

/// Why a key is not used.
#[derive(Debug)]
pub(crate) struct KeyRefusal {
    pub(crate) problem: KeyProblem,
    /// As KMS says it.
    pub(crate) message: String,
}

impl KeyProblem {
    fn said(self, error: AwsError) -> KeyRefusal {
        KeyRefusal {
            problem: self,
            message: error.message.into_owned(),
        }
    }
}

impl KeyUse<'_> {
    /// Refuses the use, where a named key means something.
    pub(crate) fn check(&self, gateway: &Gateway, caller: &Caller) -> Result<(), KeyRefusal> {
        let name = self.key.rsplit(':').next().unwrap_or(self.key);
        if gateway.encryption() != Encryption::Present || name.starts_with(OF_SERVICES) {
            return Ok(());
        }
        let (account, region) = (self.place.0, self.place.1.as_str());
        let (named, owner) = place_of_arn(self.key).unwrap_or((region, account));
        let identity = gateway.identity().ok().filter(|_| named == region);
        let Some(identity) = identity else {
            let error = Kind::NotFound.error(format!("Invalid arn {named}"));
            return Err(KeyProblem::NotFound.said(error));
        };
        let service = format!("{}.{region}.amazonaws.com", self.service);
        let (context, arn) = self.context;
        let of_context = format!("{CONTEXT}{context}");
        let mut via = vec![
            ("kms:ViaService", service.as_str()),
            (of_context.as_str(), arn),
            (CONTEXT_KEYS, context),
        ];
        if name.starts_with("alias/") {
            via.push(("kms:RequestAlias", name));
        }
        let call = Call {
            gateway,
            caller,
            request: &Request::bare(Action::GenerateDataKey),
            owner,
            region: region.to_owned(),
            via: &via,
        };
        identity.read_here(owner, clock::now_ms(), |of| self.judge(&call, of))
    }

    fn judge(&self, call: &Call<'_>, of: &Transaction<'_>) -> Result<(), KeyRefusal> {
        let found = call.find(of, self.key);
        let key = found.map_err(|error| KeyProblem::NotFound.said(error))?;
        if key.is_managed {
            return Ok(());
        }
        for operation in self.operations {
            let permitted = call.permitted(of, &key, operation.name());
            permitted.map_err(|error| KeyProblem::AccessDenied.said(error))?;
        }
        call.check_usable(&key).map_err(|error| {
            let is_lasting = key.deleted_ms.is_some() || !key.has_material(of.now_ms());
            if is_lasting {
                KeyProblem::InvalidState.said(error)
            } else {
                KeyProblem::Disabled.said(error)
            }
        })?;
        if key.symmetric_material().is_none() {
            let message = format!("{} is not a symmetric encryption key.", call.key_arn(&key));
            return Err(KeyProblem::InvalidUsage.said(Kind::InvalidKeyUsage.error(message)));
        }
        Ok(())
    }
}

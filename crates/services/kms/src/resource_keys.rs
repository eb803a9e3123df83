//! Checks the key that a queue, topic or stream names. That key controls access and encrypts nothing.
//!
//! This runs for every message request, so it reads the local catalog without contacting the leader.

use levada_host::encryption::{KeyAccessError, KeyProblem, KeyUse};
use levada_host::{Caller, Host};

use crate::call::{Call, resource_name};
use crate::shapes::{Action, EncryptionAlgorithmSpec, ErrorKind, KeySpec, KeyState};

pub(crate) fn check(
    host: &Host,
    caller: &Caller,
    key_use: &KeyUse<'_>,
) -> Result<(), KeyAccessError> {
    if resource_name(key_use.key).starts_with("alias/aws/") {
        return Ok(());
    }
    let (owner, region) = (key_use.owner.0, key_use.owner.1.as_str());
    let (context_name, resource) = key_use.context;
    let service = format!("{}.{region}.amazonaws.com", key_use.service);
    let call = Call {
        owner,
        region,
        ..Call::new(host, caller, Action::GenerateDataKey)
    };
    let mut call = call
        .for_key(key_use.key)
        .with("kms:ViaService", service)
        .with_algorithm(EncryptionAlgorithmSpec::SymmetricDefault)
        .with_context(&[(context_name.to_owned(), resource.to_owned())].into());
    if call.region != region {
        let error = ErrorKind::NotFound.error(format!("Invalid arn {}", call.region));
        return Err(KeyProblem::NotFound.with(error));
    }
    host.identity().read_local(call.owner, host.now_ms(), |tx| {
        let key = call.find_key(tx, key_use.key);
        let key = key.map_err(|error| KeyProblem::NotFound.with(error))?;
        if key.is_managed {
            return Ok(());
        }
        for operation in key_use.operations {
            call.operation = operation.name();
            call.authorize(tx, &key)
                .map_err(|error| KeyProblem::AccessDenied.with(error))?;
        }
        call.check_enabled(&key)
            .map_err(|error| match key.state(tx.now_ms()) {
                KeyState::Disabled => KeyProblem::Disabled.with(error),
                _ => KeyProblem::InvalidState.with(error),
            })?;
        if key.spec() != KeySpec::SymmetricDefault {
            let message = format!("{} is not a symmetric encryption key.", call.key_arn(&key));
            return Err(KeyProblem::InvalidUsage.with(ErrorKind::InvalidKeyUsage.error(message)));
        }
        Ok(())
    })
}

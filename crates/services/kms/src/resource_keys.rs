//! Checks the key that a resource names. That key controls access and encrypts nothing.
//!
//! This runs for every message request, so it reads the local catalog without contacting the leader.

use levada_host::auth::access::{AccessRequest, denial};
use levada_host::encryption::{KeyAccessError, KeyProblem, KeyUse};
use levada_host::{Caller, Host};

use crate::call::{Call, resource_name};
use crate::shapes::{Action, EncryptionAlgorithmSpec, ErrorKind, KeySpec, KeyState};

/// Returns the key's ARN.
pub(crate) fn check(
    host: &Host,
    caller: &Caller,
    key_use: &KeyUse<'_>,
) -> Result<String, KeyAccessError> {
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
    let name = resource_name(key_use.key);
    if let Some(service) = name.strip_prefix("alias/aws/") {
        // The key is created only when it is first described, so it may have no ID yet.
        let arn = call.arn_in(region, &format!("key/aws-{service}"));
        authorize_managed(&call, &arn, key_use)?;
        return Ok(call.arn_in(region, name));
    }
    if call.region != region {
        let error = ErrorKind::NotFound.error(format!("Invalid arn {}", call.region));
        return Err(KeyProblem::NotFound.with(error));
    }
    host.identity().read_local(call.owner, host.now_ms(), |tx| {
        let key = call.find_key(tx, key_use.key);
        let key = key.map_err(|error| KeyProblem::NotFound.with(error))?;
        let arn = call.key_arn(&key);
        if key.is_managed {
            return authorize_managed(&call, &arn, key_use).map(|()| arn);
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
            let message = format!("{arn} is not a symmetric encryption key.");
            return Err(KeyProblem::InvalidUsage.with(ErrorKind::InvalidKeyUsage.error(message)));
        }
        Ok(arn)
    })
}

/// The policy of an AWS managed key allows every principal of its account, so only an explicit deny applies to them.
fn authorize_managed(
    call: &Call<'_>,
    arn: &str,
    key_use: &KeyUse<'_>,
) -> Result<(), KeyAccessError> {
    for operation in key_use.operations {
        let action = format!("kms:{}", operation.name());
        let request = AccessRequest {
            action: &action,
            resource: arn,
            owner: call.owner,
            keys: &call.condition_keys(),
            tags: None,
        };
        if let Err(reason) = call.host.access.check(call.caller, None, request)
            && (reason.is_explicit || call.caller.account != call.owner)
        {
            let error = ErrorKind::AccessDenied.error(denial(call.caller, &action, arn, reason));
            return Err(KeyProblem::AccessDenied.with(error));
        }
    }
    Ok(())
}

//! Changes tags through each resource's own service, so that its validation and permissions apply.

use std::collections::BTreeMap;

use levada_host::auth::resource::Arn;
use levada_host::tags::TagChange;
use levada_host::{Caller, Failure, Host, Service, random};

use crate::shapes::{ErrorCode, ErrorKind, FailureInfo};

/// Returns the resources that could not be changed, by ARN.
pub(super) async fn apply(
    host: &Host,
    caller: &Caller,
    arns: Vec<String>,
    change: &TagChange,
) -> BTreeMap<String, FailureInfo> {
    let mut failed = BTreeMap::new();
    for arn in arns {
        if let Err(failure) = apply_one(host, caller, &arn, change).await {
            let error = failure.into_aws("TagResources", &random::uuid().text());
            let info = FailureInfo {
                status_code: Some(error.status.into()),
                error_code: Some(match error.status {
                    500.. => ErrorCode::InternalServiceException,
                    _ => ErrorCode::InvalidParameterException,
                }),
                error_message: Some(error.message.into_owned()),
            };
            failed.insert(arn, info);
        }
    }
    failed
}

async fn apply_one(
    host: &Host,
    caller: &Caller,
    arn: &str,
    change: &TagChange,
) -> Result<(), Failure> {
    // A bucket's ARN has neither a region nor an account.
    let bucket = arn.split_once(":s3:::").map(|(_, resource)| Arn {
        text: arn,
        service: "s3",
        region: caller.region.clone(),
        account: caller.account,
        resource,
    });
    let request = Arn::parse(arn)
        .or(bucket)
        .filter(|arn| arn.account == caller.account && arn.region == caller.region)
        .and_then(|arn| {
            host.services()
                .filter_map(Service::taggable)
                .find(|service| service.resource_type().split(':').next() == Some(arn.service))?
                .request(&arn, change)
        })
        .ok_or_else(|| {
            ErrorKind::InvalidParameter.error(format!(
                "{arn} is not a taggable resource of this account in this region."
            ))
        })?;
    host.call(caller, request).await.map(drop)
}

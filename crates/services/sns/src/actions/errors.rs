//! Maps catalog errors and routing errors to SNS errors.

use levada_broker::RouteError;
use levada_engine::proto::CatalogError;
use levada_host::Failure;
use levada_wire::AwsError;
use tracing::error;

use crate::codec::SnsError;

/// Converts the catalog's rejection of a topic or subscription change.
pub(super) fn from_catalog_error(catalog_error: CatalogError, what: &str) -> Failure {
    match catalog_error {
        CatalogError::NoSuchTopic => SnsError::topic_does_not_exist().into(),
        CatalogError::NoSuchSubscription => SnsError::subscription_does_not_exist().into(),
        other => {
            error!(
                what,
                ?other,
                "an SNS metadata update failed with an unexpected result"
            );
            AwsError::internal_failure().into()
        }
    }
}

/// Converts the error of a request that the cluster could not execute.
pub(super) fn from_route_error(error: RouteError) -> Failure {
    match error {
        RouteError::NoSuchTopic => SnsError::topic_does_not_exist().into(),
        RouteError::Overloaded => SnsError::throttled().into(),
        other => other.into(),
    }
}

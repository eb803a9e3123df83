//! AWS's errors for changes that the catalog refused, and for requests that the cluster could not carry out.

use levada_broker::RouteError;
use levada_engine::proto::CatalogRefusal;
use levada_host::Failure;
use levada_wire::AwsError;
use tracing::error;

use crate::codec::SnsError;

/// The error for a refused change of a topic or a subscription.
pub(super) fn of_change(refusal: CatalogRefusal, what: &str) -> Failure {
    match refusal {
        CatalogRefusal::NoSuchTopic => SnsError::topic_does_not_exist().into(),
        CatalogRefusal::NoSuchSubscription => SnsError::subscription_does_not_exist().into(),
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

/// The error for a request that the cluster could not carry out.
pub(super) fn of_route(error: RouteError) -> Failure {
    match error {
        RouteError::NoSuchTopic => SnsError::topic_does_not_exist().into(),
        RouteError::Overloaded => SnsError::throttled().into(),
        other => other.into(),
    }
}

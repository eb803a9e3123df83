//! The validation of the generated requests, where it goes beyond the model's constraints.

use levada_types::limits::TABLE_INDEXES_MAX;
use levada_wire::model::{Violations, input};

use super::{DynamoDbError, SSESpecificationInput, Shape, check_table_name};

/// The AWS managed key, which applies if a request specifies none.
const KMS_KEY_DEFAULT: &str = "alias/aws/dynamodb";
const BILLING_ON_DEMAND: &str = "PAY_PER_REQUEST";

input! {
    /// The element type of lists for unsupported features. A request is rejected unless such a list is empty.
    pub struct Unsupported {}
}

/// Implements [`Shape`] for generated requests. A block holds the methods that go beyond the model's constraints.
macro_rules! impl_shape {
    ($($name:ident $({ $($methods:tt)* })?),+) => {
        $(impl Shape for super::$name {
            fn violations(&self, violations: &mut Violations) {
                self.check_constraints(violations);
            }

            $($($methods)*)?
        })+
    };
}

impl_shape!(
    DeleteTableRequest,
    DescribeContinuousBackupsRequest,
    DescribeKinesisStreamingDestinationRequest,
    DescribeTableRequest,
    DescribeTimeToLiveRequest,
    ListTablesRequest,
    ListTagsOfResourceRequest,
    TagResourceRequest,
    UntagResourceRequest,
    UpdateContinuousBackupsRequest,
    UpdateTimeToLiveRequest
);

impl_shape!(CreateTableRequest {
    fn check_arguments(&self) -> Result<(), DynamoDbError> {
        check_table_name(self.table_name.as_deref().unwrap_or_default())?;
        if let Some(encryption) = &self.sse_specification {
            encryption.check_arguments()?;
        }
        reject_unsupported("LocalSecondaryIndexes", &self.local_secondary_indexes)?;
        reject_unsupported("VectorIndexes", &self.vector_indexes)?;
        let indexes = self.global_secondary_indexes.as_ref().map_or(0, Vec::len);
        if indexes > TABLE_INDEXES_MAX {
            return Err(too_many_indexes());
        }
        let on_demand = self.billing_mode.as_deref() == Some(BILLING_ON_DEMAND);
        match (&self.provisioned_throughput, on_demand) {
            (Some(_), true) => Err(DynamoDbError::invalid(
                "Neither ReadCapacityUnits nor WriteCapacityUnits can be specified when BillingMode is PAY_PER_REQUEST",
            )),
            (None, false) => Err(DynamoDbError::invalid(
                "ReadCapacityUnits and WriteCapacityUnits must both be specified when BillingMode is PROVISIONED",
            )),
            _ => Ok(()),
        }
    }
});

impl_shape!(UpdateTableRequest {
    fn check_arguments(&self) -> Result<(), DynamoDbError> {
        reject_unsupported("ReplicaUpdates", &self.replica_updates)?;
        reject_unsupported(
            "GlobalTableWitnessUpdates",
            &self.global_table_witness_updates,
        )?;
        reject_unsupported("VectorIndexUpdates", &self.vector_index_updates)?;
        if let Some(encryption) = &self.sse_specification {
            encryption.check_arguments()?;
        }
        let on_demand = self.billing_mode.as_deref() == Some(BILLING_ON_DEMAND);
        if on_demand && self.provisioned_throughput.is_some() {
            return Err(DynamoDbError::invalid(
                "Neither ReadCapacityUnits nor WriteCapacityUnits can be specified when BillingMode is PAY_PER_REQUEST",
            ));
        }
        let has_no_changes = self.billing_mode.is_none()
            && self.provisioned_throughput.is_none()
            && self
                .global_secondary_index_updates
                .as_ref()
                .is_none_or(Vec::is_empty)
            && self.on_demand_throughput.is_none()
            && self.warm_throughput.is_none()
            && self.table_class.is_none()
            && self.stream_specification.is_none()
            && self.sse_specification.is_none()
            && self.deletion_protection_enabled.is_none();
        if has_no_changes {
            return Err(DynamoDbError::invalid(
                "At least one of ProvisionedThroughput, BillingMode, UpdateStreamEnabled, GlobalSecondaryIndexUpdates or SSESpecification or ReplicaUpdates is required",
            ));
        }
        Ok(())
    }
});

impl SSESpecificationInput {
    fn check_arguments(&self) -> Result<(), DynamoDbError> {
        let invalid = |message: &str| Err(DynamoDbError::invalid(message));
        match (self.sse_type.as_deref(), &self.kms_master_key_id) {
            (Some("AES256"), _) => invalid("The only valid SSEType is KMS"),
            (None, Some(_)) => invalid("SSEType KMS is required if KMSMasterKeyId is specified"),
            _ => Ok(()),
        }
    }

    /// The requested key, if encryption is enabled.
    pub fn requested_key(&self) -> Option<&str> {
        let is_on = self.enabled == Some(true);
        is_on.then(|| self.kms_master_key_id.as_deref().unwrap_or(KMS_KEY_DEFAULT))
    }
}

/// The error for exceeding a table's index limit.
pub fn too_many_indexes() -> DynamoDbError {
    DynamoDbError::invalid(format_args!(
        "GlobalSecondaryIndex count exceeds the per-table limit of {TABLE_INDEXES_MAX}"
    ))
}

fn reject_unsupported(member: &str, list: &Option<Vec<Unsupported>>) -> Result<(), DynamoDbError> {
    if list.as_ref().is_none_or(Vec::is_empty) {
        return Ok(());
    }
    Err(DynamoDbError::validation(format!(
        "{member} is not supported. Remove it from the request."
    )))
}

//! The table description that several responses share.

use levada_wire::model::output;
use levada_wire::protocol::member::EpochTime;

use super::encryption::EncryptionDescription;
use super::tables::{BillingMode, KeyType, ProjectionType, ScalarType, TableStatus};

output! {
    /// The type of an attribute that is a key.
    pub struct AttributeDefinition {
        /// The attribute's name.
        pub attribute_name: String,
        /// The attribute's type.
        pub attribute_type: ScalarType,
    }
}

output! {
    /// An attribute of a key schema.
    pub struct KeySchemaElement {
        /// The attribute.
        pub attribute_name: String,
        /// Whether this is the hash key or the range key.
        pub key_type: KeyType,
    }
}

output! {
    /// The provisioned throughput.
    pub struct ThroughputDescription {
        /// Read capacity units.
        pub read_capacity_units: u64,
        /// Write capacity units.
        pub write_capacity_units: u64,
        /// The number of throughput decreases today. It is not tracked.
        pub number_of_decreases_today: u64,
    }
}

output! {
    /// The warm throughput of a table or index. Terraform waits for its status.
    pub struct WarmThroughput {
        /// Read units per second.
        pub read_units_per_second: u64,
        /// Write units per second.
        pub write_units_per_second: u64,
        /// The current status.
        pub status: TableStatus,
    }
}

output! {
    /// The billing mode of a table.
    pub struct BillingModeSummary {
        /// The billing mode.
        pub billing_mode: BillingMode,
        /// The time of the last switch to on-demand billing.
        pub last_update_to_pay_per_request_date_time: Option<EpochTime>,
    }
}

output! {
    /// The attributes that an index projects.
    pub struct Projection {
        /// The type of projection.
        pub projection_type: ProjectionType,
        /// The projected non-key attributes.
        pub non_key_attributes: Option<Vec<String>>,
    }
}

output! {
    /// An index.
    pub struct IndexDescription {
        /// The index's name.
        pub index_name: String,
        /// The key schema.
        pub key_schema: Vec<KeySchemaElement>,
        /// The projected attributes.
        pub projection: Projection,
        /// The current status.
        pub index_status: TableStatus,
        /// Whether the index is being backfilled.
        pub backfilling: Option<bool>,
        /// The provisioned throughput.
        pub provisioned_throughput: ThroughputDescription,
        /// The size of the index. It is not tracked.
        pub index_size_bytes: u64,
        /// The number of items in the index. It is not tracked.
        pub item_count: u64,
        /// The index's ARN.
        pub index_arn: String,
        /// The warm throughput.
        pub warm_throughput: Option<WarmThroughput>,
    }
}

output! {
    /// The class of a table.
    pub struct TableClassSummary {
        /// The name of the class.
        pub table_class: String,
    }
}

output! {
    /// A table.
    pub struct TableDescription {
        /// The types of the key attributes of the table and its indexes.
        pub attribute_definitions: Vec<AttributeDefinition>,
        /// The table's name.
        pub table_name: String,
        /// The key schema.
        pub key_schema: Vec<KeySchemaElement>,
        /// The current status.
        pub table_status: TableStatus,
        /// The creation time.
        pub creation_date_time: EpochTime,
        /// The provisioned throughput.
        pub provisioned_throughput: ThroughputDescription,
        /// The total size of the items.
        pub table_size_bytes: u64,
        /// The number of items.
        pub item_count: u64,
        /// The table's ARN.
        pub table_arn: String,
        /// The table's unique ID.
        pub table_id: String,
        /// The billing mode, for an on-demand table.
        pub billing_mode_summary: Option<BillingModeSummary>,
        /// The global secondary indexes.
        pub global_secondary_indexes: Option<Vec<IndexDescription>>,
        /// Its class, if it was set.
        pub table_class_summary: Option<TableClassSummary>,
        /// The warm throughput.
        pub warm_throughput: Option<WarmThroughput>,
        /// Whether deletion protection is enabled.
        pub deletion_protection_enabled: bool,
        /// The encryption settings, if a key was specified.
        #[serde(rename = "SSEDescription")]
        pub encryption: Option<EncryptionDescription>,
        /// Its stream, if that is enabled.
        pub stream_specification: Option<StreamSpecification>,
        /// The ARN of its last stream, even if that is disabled.
        pub latest_stream_arn: Option<String>,
        /// That stream's label.
        pub latest_stream_label: Option<String>,
    }
}

output! {
    /// The settings of an enabled stream.
    pub struct StreamSpecification {
        /// Always true.
        pub stream_enabled: bool,
        /// The images in each record.
        pub stream_view_type: String,
    }
}

output! {
    /// The response of the actions that create, update or delete a table.
    pub struct TableDescriptionResponse {
        /// The table's description.
        pub table_description: TableDescription,
    }
}

output! {
    /// The response of `DescribeTable`.
    pub struct DescribeTableResponse {
        /// The table's description.
        pub table: TableDescription,
    }
}

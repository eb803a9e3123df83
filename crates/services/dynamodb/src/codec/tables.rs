//! The actions on tables: `CreateTable`, `DescribeTable`, `UpdateTable`, `DeleteTable`, `ListTables`.

use levada_types::limits::{TABLE_INDEXES_MAX, TABLES_LISTED_MAX};
use levada_wire::model::{Violations, input, output, values};

use super::DynamoDbError;
use super::encryption::EncryptionInput;
use super::ignored::{
    OnDemandThroughputInput, Unsupported, WarmThroughputInput, check_replication_mode,
};
use super::settings::{TagInput, check_tags};
use super::shape::{INDEX_NAME, KEY_NAME, Shape, TABLE, check_table_name};

values! {
    /// The type of a key.
    pub enum ScalarType {
        /// A string.
        #[default]
        S = "S",
        /// A number.
        N = "N",
        /// Bytes.
        B = "B",
    }
}

values! {
    /// The role of a key attribute.
    pub enum KeyType {
        /// The partition key.
        #[default]
        Hash = "HASH",
        /// The sort key.
        Range = "RANGE",
    }
}

values! {
    /// The billing mode of a table.
    pub enum BillingMode {
        /// Provisioned capacity.
        #[default]
        Provisioned = "PROVISIONED",
        /// On-demand capacity.
        PayPerRequest = "PAY_PER_REQUEST",
    }
}

values! {
    /// The attributes that an index projects.
    pub enum ProjectionType {
        /// Whole items.
        #[default]
        All = "ALL",
        /// Keys.
        KeysOnly = "KEYS_ONLY",
        /// Keys and some attributes.
        Include = "INCLUDE",
    }
}

values! {
    /// The storage class of a table.
    pub enum TableClass {
        /// Lower request cost.
        #[default]
        Standard = "STANDARD",
        /// Lower storage cost.
        InfrequentAccess = "STANDARD_INFREQUENT_ACCESS",
    }
}

values! {
    /// The status of a table or an index.
    pub enum TableStatus {
        /// Being created.
        Creating = "CREATING",
        /// Being updated.
        Updating = "UPDATING",
        /// Being deleted.
        Deleting = "DELETING",
        /// Ready for use.
        #[default]
        Active = "ACTIVE",
    }
}

input! {
    /// The type of an attribute that is a key.
    pub struct AttributeDefinitionInput {
        /// The attribute's name.
        pub attribute_name: Option<String>,
        /// [`ScalarType`].
        pub attribute_type: Option<String>,
    }
}

input! {
    /// An attribute of a key schema.
    pub struct KeySchemaElementInput {
        /// The attribute.
        pub attribute_name: Option<String>,
        /// [`KeyType`].
        pub key_type: Option<String>,
    }
}

input! {
    /// The provisioned throughput.
    pub struct ThroughputInput {
        /// Read capacity units.
        pub read_capacity_units: Option<i64>,
        /// Write capacity units.
        pub write_capacity_units: Option<i64>,
    }
}

input! {
    /// The attributes that an index projects.
    pub struct ProjectionInput {
        /// [`ProjectionType`].
        pub projection_type: Option<String>,
        /// The projected non-key attributes, for `INCLUDE`.
        pub non_key_attributes: Option<Vec<String>>,
    }
}

input! {
    /// An index to create, update or delete. The action determines which members apply.
    pub struct IndexInput {
        /// The index's name.
        pub index_name: Option<String>,
        /// The key schema.
        pub key_schema: Option<Vec<KeySchemaElementInput>>,
        /// The projected attributes.
        pub projection: Option<ProjectionInput>,
        /// The index's provisioned throughput.
        pub provisioned_throughput: Option<ThroughputInput>,
        /// Ignored.
        pub on_demand_throughput: Option<OnDemandThroughputInput>,
        /// Ignored.
        pub warm_throughput: Option<WarmThroughputInput>,
    }
}

input! {
    /// A change of the indexes.
    pub struct IndexUpdateInput {
        /// Creates an index.
        pub create: Option<IndexInput>,
        /// Changes an index's throughput.
        pub update: Option<IndexInput>,
        /// Deletes an index.
        pub delete: Option<IndexInput>,
    }
}

input! {
    /// Whether changes are streamed.
    pub struct StreamSpecificationInput {
        /// Whether the stream is enabled.
        pub stream_enabled: Option<bool>,
        /// The images in each record.
        pub stream_view_type: Option<String>,
    }
}

input! {
    /// Creates a table.
    pub struct CreateTableRequest {
        /// The table's name.
        pub table_name: Option<String>,
        /// The types of the key attributes of the table and its indexes.
        pub attribute_definitions: Option<Vec<AttributeDefinitionInput>>,
        /// The key schema.
        pub key_schema: Option<Vec<KeySchemaElementInput>>,
        /// Rejected.
        pub local_secondary_indexes: Option<Vec<Unsupported>>,
        /// The global secondary indexes.
        pub global_secondary_indexes: Option<Vec<IndexInput>>,
        /// Rejected.
        pub vector_indexes: Option<Vec<Unsupported>>,
        /// [`BillingMode`].
        pub billing_mode: Option<String>,
        /// The provisioned throughput.
        pub provisioned_throughput: Option<ThroughputInput>,
        /// The stream settings.
        pub stream_specification: Option<StreamSpecificationInput>,
        /// The resource policy.
        pub resource_policy: Option<String>,
        /// The tags.
        pub tags: Option<Vec<TagInput>>,
        /// The table class, which is only stored and reported.
        pub table_class: Option<String>,
        /// Whether deletion protection is enabled.
        pub deletion_protection_enabled: Option<bool>,
        /// The encryption settings, which are only stored and reported.
        #[serde(rename = "SSESpecification")]
        pub encryption: Option<EncryptionInput>,
        /// Ignored.
        pub on_demand_throughput: Option<OnDemandThroughputInput>,
        /// Ignored.
        pub warm_throughput: Option<WarmThroughputInput>,
        /// Ignored.
        pub global_table_settings_replication_mode: Option<String>,
        /// Ignored.
        pub global_table_source_arn: Option<String>,
    }
}

fn check_throughput(violations: &mut Violations, path: &str, throughput: &Option<ThroughputInput>) {
    let Some(throughput) = throughput else { return };
    let read = format!("{path}.readCapacityUnits");
    violations.required(&read, &throughput.read_capacity_units);
    violations.int(&read, throughput.read_capacity_units, 1..=u32::MAX);
    let write = format!("{path}.writeCapacityUnits");
    violations.required(&write, &throughput.write_capacity_units);
    violations.int(&write, throughput.write_capacity_units, 1..=u32::MAX);
}

fn check_key(violations: &mut Violations, path: &str, key: &Option<Vec<KeySchemaElementInput>>) {
    let Some(parts) = key else { return };
    violations.length(
        path,
        &format!("[{} members]", parts.len()),
        parts.len(),
        1..=2,
    );
    for (n, part) in parts.iter().enumerate() {
        let at = |member: &str| format!("{path}.{}.member.{member}", n + 1);
        violations.text(
            &at("attributeName"),
            &part.attribute_name,
            &KEY_NAME.required(),
        );
        violations.required(&at("keyType"), &part.key_type);
        violations.one_of::<KeyType>(&at("keyType"), &part.key_type);
    }
}

fn check_index(violations: &mut Violations, path: &str, index: &IndexInput) {
    let name = format!("{path}.indexName");
    violations.text(&name, &index.index_name, &INDEX_NAME.required());
    let key = format!("{path}.keySchema");
    violations.required(&key, &index.key_schema);
    check_key(violations, &key, &index.key_schema);
    violations.required(&format!("{path}.projection"), &index.projection);
    if let Some(projection) = &index.projection {
        let kind = format!("{path}.projection.projectionType");
        violations.one_of::<ProjectionType>(&kind, &projection.projection_type);
        let attributes = format!("{path}.projection.nonKeyAttributes");
        violations.texts(&attributes, &projection.non_key_attributes, 1, &KEY_NAME);
    }
    let throughput = format!("{path}.provisionedThroughput");
    check_throughput(violations, &throughput, &index.provisioned_throughput);
}

fn check_definitions(
    violations: &mut Violations,
    definitions: &Option<Vec<AttributeDefinitionInput>>,
) {
    for (n, one) in definitions.iter().flatten().enumerate() {
        let at = |member: &str| format!("attributeDefinitions.{}.member.{member}", n + 1);
        violations.text(
            &at("attributeName"),
            &one.attribute_name,
            &KEY_NAME.required(),
        );
        violations.required(&at("attributeType"), &one.attribute_type);
        violations.one_of::<ScalarType>(&at("attributeType"), &one.attribute_type);
    }
}

fn check_stream(violations: &mut Violations, stream: &Option<StreamSpecificationInput>) {
    let Some(stream) = stream else { return };
    let views = ["NEW_IMAGE", "OLD_IMAGE", "NEW_AND_OLD_IMAGES", "KEYS_ONLY"];
    violations.one_of_names(
        "streamSpecification.streamViewType",
        &stream.stream_view_type,
        &views,
    );
}

impl Shape for CreateTableRequest {
    fn violations(&self, violations: &mut Violations) {
        violations.text("tableName", &self.table_name, &TABLE.required());
        violations.required("attributeDefinitions", &self.attribute_definitions);
        check_definitions(violations, &self.attribute_definitions);
        violations.required("keySchema", &self.key_schema);
        check_key(violations, "keySchema", &self.key_schema);
        violations.one_of::<BillingMode>("billingMode", &self.billing_mode);
        check_throughput(
            violations,
            "provisionedThroughput",
            &self.provisioned_throughput,
        );
        for (n, index) in self.global_secondary_indexes.iter().flatten().enumerate() {
            let path = format!("globalSecondaryIndexes.{}.member", n + 1);
            check_index(violations, &path, index);
        }
        check_tags(violations, &self.tags);
        violations.one_of::<TableClass>("tableClass", &self.table_class);
        if let Some(encryption) = &self.encryption {
            encryption.check(violations);
        }
        check_stream(violations, &self.stream_specification);
        check_replication_mode(violations, &self.global_table_settings_replication_mode);
        violations.text(
            "globalTableSourceArn",
            &self.global_table_source_arn,
            &TABLE,
        );
    }

    fn check_arguments(&self) -> Result<(), DynamoDbError> {
        check_table_name(self.table_name.as_deref().unwrap_or_default())?;
        if let Some(encryption) = &self.encryption {
            encryption.check_arguments()?;
        }
        reject("LocalSecondaryIndexes", &self.local_secondary_indexes)?;
        reject("VectorIndexes", &self.vector_indexes)?;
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
}

const BILLING_ON_DEMAND: &str = "PAY_PER_REQUEST";

/// The error for exceeding a table's index limit.
pub fn too_many_indexes() -> DynamoDbError {
    DynamoDbError::invalid(format_args!(
        "GlobalSecondaryIndex count exceeds the per-table limit of {TABLE_INDEXES_MAX}"
    ))
}

/// Declares a request whose only member is the table name.
macro_rules! table_input {
    ($($(#[$doc:meta])* $name:ident;)*) => {
        $(
            input! {
                $(#[$doc])*
                pub struct $name {
                    /// The table's name or ARN.
                    pub table_name: Option<String>,
                }
            }

            impl Shape for $name {
                fn violations(&self, violations: &mut Violations) {
                    violations.text("tableName", &self.table_name, &TABLE.required());
                }
            }
        )*
    };
}
pub(super) use table_input;

table_input! {
    /// Describes a table.
    DescribeTableRequest;
    /// Deletes a table.
    DeleteTableRequest;
}

input! {
    /// Changes a table.
    pub struct UpdateTableRequest {
        /// The table's name or ARN.
        pub table_name: Option<String>,
        /// The types of new indexes' keys.
        pub attribute_definitions: Option<Vec<AttributeDefinitionInput>>,
        /// [`BillingMode`].
        pub billing_mode: Option<String>,
        /// The provisioned throughput.
        pub provisioned_throughput: Option<ThroughputInput>,
        /// Changes of its indexes.
        pub global_secondary_index_updates: Option<Vec<IndexUpdateInput>>,
        /// The stream settings.
        pub stream_specification: Option<StreamSpecificationInput>,
        /// The table class, which is only stored and reported.
        pub table_class: Option<String>,
        /// Whether deletion protection is enabled.
        pub deletion_protection_enabled: Option<bool>,
        /// The encryption settings, which are only stored and reported.
        #[serde(rename = "SSESpecification")]
        pub encryption: Option<EncryptionInput>,
        /// Ignored.
        pub on_demand_throughput: Option<OnDemandThroughputInput>,
        /// Ignored.
        pub warm_throughput: Option<WarmThroughputInput>,
        /// Ignored.
        pub global_table_settings_replication_mode: Option<String>,
        /// Ignored.
        pub multi_region_consistency: Option<String>,
        /// Ignored.
        pub disassociation_protection_enabled: Option<bool>,
        /// Rejected.
        pub replica_updates: Option<Vec<Unsupported>>,
        /// Rejected.
        pub global_table_witness_updates: Option<Vec<Unsupported>>,
        /// Rejected.
        pub vector_index_updates: Option<Vec<Unsupported>>,
    }
}

impl Shape for UpdateTableRequest {
    fn violations(&self, violations: &mut Violations) {
        violations.text("tableName", &self.table_name, &TABLE.required());
        check_definitions(violations, &self.attribute_definitions);
        violations.one_of::<BillingMode>("billingMode", &self.billing_mode);
        check_throughput(
            violations,
            "provisionedThroughput",
            &self.provisioned_throughput,
        );
        for (n, update) in self
            .global_secondary_index_updates
            .iter()
            .flatten()
            .enumerate()
        {
            let path = format!("globalSecondaryIndexUpdates.{}.member", n + 1);
            if let Some(create) = &update.create {
                check_index(violations, &format!("{path}.create"), create);
            }
            if let Some(update) = &update.update {
                let throughput = format!("{path}.update.provisionedThroughput");
                check_throughput(violations, &throughput, &update.provisioned_throughput);
            }
            for (kind, one) in [("update", &update.update), ("delete", &update.delete)] {
                if let Some(one) = one {
                    let name = format!("{path}.{kind}.indexName");
                    violations.text(&name, &one.index_name, &INDEX_NAME.required());
                }
            }
        }
        violations.one_of::<TableClass>("tableClass", &self.table_class);
        if let Some(encryption) = &self.encryption {
            encryption.check(violations);
        }
        check_stream(violations, &self.stream_specification);
        check_replication_mode(violations, &self.global_table_settings_replication_mode);
        violations.one_of_names(
            "multiRegionConsistency",
            &self.multi_region_consistency,
            &["EVENTUAL", "STRONG"],
        );
    }

    fn check_arguments(&self) -> Result<(), DynamoDbError> {
        reject("ReplicaUpdates", &self.replica_updates)?;
        reject(
            "GlobalTableWitnessUpdates",
            &self.global_table_witness_updates,
        )?;
        reject("VectorIndexUpdates", &self.vector_index_updates)?;
        if let Some(encryption) = &self.encryption {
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
            && self.encryption.is_none()
            && self.deletion_protection_enabled.is_none();
        if has_no_changes {
            return Err(DynamoDbError::invalid(
                "At least one of ProvisionedThroughput, BillingMode, UpdateStreamEnabled, GlobalSecondaryIndexUpdates or SSESpecification or ReplicaUpdates is required",
            ));
        }
        Ok(())
    }
}

input! {
    /// Requests a page of the tables' names.
    pub struct ListTablesRequest {
        /// The last name of the previous page.
        pub exclusive_start_table_name: Option<String>,
        /// The page size.
        pub limit: Option<i64>,
    }
}

impl Shape for ListTablesRequest {
    fn violations(&self, violations: &mut Violations) {
        violations.int("limit", self.limit, 1..=TABLES_LISTED_MAX);
        violations.text(
            "exclusiveStartTableName",
            &self.exclusive_start_table_name,
            &INDEX_NAME,
        );
    }
}

output! {
    /// A page of the tables' names.
    pub struct ListTablesResponse {
        /// The table names, sorted.
        pub table_names: Vec<String>,
        /// The last name of the page, if more follow.
        pub last_evaluated_table_name: Option<String>,
    }
}

fn reject(member: &str, list: &Option<Vec<Unsupported>>) -> Result<(), DynamoDbError> {
    if list.as_ref().is_none_or(Vec::is_empty) {
        return Ok(());
    }
    Err(DynamoDbError::validation(format!(
        "{member} is not supported. Remove it from the request."
    )))
}

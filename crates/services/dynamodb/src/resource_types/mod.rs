//! The CloudFormation resource types of DynamoDB.

mod feeds;
mod global_table;
mod table;

use levada_host::stacks::Provider;

/// The resource types of DynamoDB.
pub static RESOURCE_TYPES: &[Provider] = &[
    Provider::new::<table::Table>(),
    Provider::new::<global_table::GlobalTable>(),
];

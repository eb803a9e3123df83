//! S3's requests and responses, independent of storage.

pub(crate) mod checksum;
pub(crate) mod chunked;
pub(crate) mod payload;
pub(crate) mod range;
pub(crate) mod request;
pub(crate) mod routes;
pub(crate) mod xml;

//! Converts JSON records to Parquet files, with the columns of a Glue table.
//!
//! Source: "Convert input data format in Amazon Data Firehose" in its developer guide.

mod deserializer;
mod numbers;
mod rows;
mod timestamps;
mod types;

use levada_broker::Broker;
use levada_host::time_zones::Database;
use parquet::basic::Compression;
use parquet::errors::ParquetError;
use parquet::file::properties::{WriterProperties, WriterVersion};
use parquet::file::writer::SerializedFileWriter;
use serde::Deserialize;

use self::deserializer::Deserializer;
use self::rows::Rows;
use self::timestamps::Format;
pub(crate) use self::types::{Column, Schema};
use crate::error_record::{CatalogTable, Details, RecordError};
use crate::json;
use crate::model::StreamKey;
use crate::record::Record;
use crate::shapes::{DataFormatConversionConfiguration, ParquetCompression, ParquetWriterVersion};

/// The catalog rows that Glue stores tables in, named `ACCOUNT/REGION/DATABASE/TABLE`.
const GLUE_TABLE_KIND: &str = "glue/table";
pub(crate) const ERROR_TYPE: &str = "format-conversion-failed";
pub(crate) const EXTENSION: &str = ".parquet";
/// A row group is written once its values take this much memory.
const ROW_GROUP_BYTES: usize = 32 << 20;
/// Maximum number of row groups in a file, which bounds how long one conversion occupies a thread.
const ROW_GROUPS_MAX: usize = 32;
/// Maximum number of column chunks in a file. Their metadata stays in memory until the file is complete.
const COLUMN_CHUNKS_MAX: usize = 20_000;

/// The fields of a Glue table's row that hold its columns.
#[derive(Deserialize)]
struct TableRow {
    input: TableInput,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct TableInput {
    storage_descriptor: StorageDescriptor,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct StorageDescriptor {
    columns: Vec<Column>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Conversion {
    database: String,
    table: String,
    region: Option<String>,
    deserializer: Deserializer,
    compression: Compression,
    version: WriterVersion,
}

/// A Parquet file, the records that it contains, and the records that were rejected.
pub(crate) struct Converted {
    pub(crate) file: Vec<u8>,
    pub(crate) records: Vec<Record>,
    pub(crate) rejected: Vec<(Record, RecordError)>,
}

impl Conversion {
    pub(crate) fn new(configuration: &DataFormatConversionConfiguration) -> Result<Self, String> {
        let configuration = configuration.clone();
        let schema = configuration.schema_configuration.unwrap_or_default();
        let (Some(database), Some(table)) = (schema.database_name, schema.table_name) else {
            return Err(
                "SchemaConfiguration must have the DatabaseName and TableName of a Glue table."
                    .to_owned(),
            );
        };
        let input = configuration.input_format_configuration.unwrap_or_default();
        let output = configuration
            .output_format_configuration
            .unwrap_or_default();
        let serializer = output.serializer.unwrap_or_default();
        if serializer.orc_ser_de.is_some() {
            return Err("OrcSerDe is not supported. Use ParquetSerDe.".to_owned());
        }
        let options = serializer.parquet_ser_de.unwrap_or_default();
        Ok(Self {
            database,
            table,
            region: schema.region,
            deserializer: Deserializer::new(input.deserializer.unwrap_or_default()),
            compression: match options.compression {
                Some(ParquetCompression::Uncompressed) => Compression::UNCOMPRESSED,
                Some(ParquetCompression::Gzip) => Compression::GZIP(Default::default()),
                Some(ParquetCompression::Snappy) | None => Compression::SNAPPY,
            },
            version: match options.writer_version {
                Some(ParquetWriterVersion::V2) => WriterVersion::PARQUET_2_0,
                Some(ParquetWriterVersion::V1) | None => WriterVersion::PARQUET_1_0,
            },
        })
    }

    pub(crate) fn table(&self, stream_key: &StreamKey) -> CatalogTable {
        CatalogTable {
            catalog_id: stream_key.account.to_string(),
            database_name: self.database.clone(),
            table_name: self.table.clone(),
            region: self
                .region
                .clone()
                .unwrap_or_else(|| stream_key.region.to_string()),
            version_id: "LATEST",
        }
    }

    /// The table's current columns.
    pub(crate) fn schema(&self, broker: &Broker, stream_key: &StreamKey) -> Result<Schema, String> {
        let (database, table, region) =
            (&self.database, &self.table, self.table(stream_key).region);
        let name = format!("{}/{region}/{database}/{table}", stream_key.account);
        let (row, _) = broker
            .catalog()
            .value(GLUE_TABLE_KIND, &name.to_lowercase())
            .ok_or_else(|| {
                format!(
                    "the table {database}.{table} does not exist in {region}: create it in Glue"
                )
            })?;
        let row: TableRow = serde_json::from_slice(&row)
            .map_err(|error| format!("the table {table} has no usable columns: {error}"))?;
        Schema::new(row.input.storage_descriptor.columns)
    }

    pub(crate) fn validate(&self) -> Result<(), String> {
        self.deserializer
            .formats
            .iter()
            .try_for_each(Format::validate)
    }

    /// Converts records into one file. It stops early when the file and the error messages reach `bytes_max`.
    pub(crate) fn convert(
        &self,
        schema: &Schema,
        zones: &Database,
        input: &mut dyn Iterator<Item = Record>,
        bytes_max: usize,
    ) -> Result<Converted, String> {
        let failed = |error: ParquetError| format!("Parquet: {error}");
        let properties = WriterProperties::builder()
            .set_compression(self.compression)
            .set_writer_version(self.version)
            .set_created_by("levada".to_owned())
            .build();
        let mut writer =
            SerializedFileWriter::new(Vec::new(), schema.message.clone(), properties.into())
                .map_err(failed)?;
        let groups_max = (COLUMN_CHUNKS_MAX / schema.columns.width()).clamp(1, ROW_GROUPS_MAX);
        let mut rows = Rows::new(schema, &self.deserializer, zones);
        let (mut records, mut rejected, mut message_bytes) = (Vec::new(), Vec::new(), 0);
        for record in input {
            match rows.push(&record.data) {
                Ok(()) => records.push(record),
                Err(reason) => {
                    let failure = RecordError::new(error_code(&record.data), &reason);
                    message_bytes += failure.message.len();
                    rejected.push((record, failure));
                }
            }
            if rows.bytes >= ROW_GROUP_BYTES {
                rows.write_group(&mut writer).map_err(failed)?;
            }
            if writer.bytes_written() + message_bytes >= bytes_max
                || writer.flushed_row_groups().len() >= groups_max
            {
                break;
            }
        }
        rows.write_group(&mut writer).map_err(failed)?;
        Ok(Converted {
            file: writer.into_inner().map_err(failed)?,
            records,
            rejected,
        })
    }
}

/// Returns the error code for a rejected record. AWS distinguishes invalid JSON from a schema mismatch.
fn error_code(record: &[u8]) -> &'static str {
    if json::documents(record).is_ok_and(|mut all| all.all(|document| document.is_ok())) {
        "DataFormatConversion.MalformedData"
    } else {
        "DataFormatConversion.ParseError"
    }
}

pub(crate) fn error_details<'a>(
    table: &'a CatalogTable,
    record: &Record,
    error: &'a RecordError,
) -> Details<'a> {
    let origin = record.origin.as_ref();
    Details::Conversion {
        last_error_code: &error.code,
        last_error_message: &error.message,
        sequence_number: origin.map(|origin| origin.sequence_number.to_string()),
        sub_sequence_number: origin.map(|origin| origin.subsequence_number),
        data_catalog_table: table,
    }
}

//! Concatenates and compresses records. The output is deterministic, so a retry writes identical bytes.

use std::io::{self, Write as _};

use bytes::Bytes;
use flate2::write::{DeflateEncoder, GzEncoder};
use ruzstd::encoding::{CompressionLevel, compress_to_vec};

/// The block size of snappy-java.
const SNAPPY_BLOCK_BYTES: usize = 32 * 1024;
/// The largest input block whose compressed form fits Hadoop's 256 KiB buffer. Snappy can expand its input by a sixth
/// plus 32 bytes.
const HADOOP_BLOCK_BYTES: usize = 256 * 1024 - (256 * 1024 / 6 + 32);
/// The magic number of snappy-java, its version, and the minimum compatible version.
const SNAPPY_HEADER: [u8; 16] = [
    0x82, b'S', b'N', b'A', b'P', b'P', b'Y', 0, 0, 0, 0, 1, 0, 0, 0, 1,
];

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Compression {
    #[default]
    Plain,
    Gzip,
    Zip,
    Snappy,
    HadoopSnappy,
    Zstd,
}

/// AWS's name, the key extension and the `Content-Encoding` of each variant, in their order.
#[rustfmt::skip]
const FORMATS: [(Compression, &str, &str, Option<&str>); 6] = [
    (Compression::Plain, "UNCOMPRESSED", "", None),
    (Compression::Gzip, "GZIP", ".gz", Some("gzip")),
    (Compression::Zip, "ZIP", ".zip", Some("zip")),
    (Compression::Snappy, "Snappy", ".snappy", Some("snappy-java")),
    (Compression::HadoopSnappy, "HADOOP_SNAPPY", ".snappy", Some("hadoop-snappy")),
    (Compression::Zstd, "ZSTD", ".zst", Some("zstd")),
];

impl Compression {
    pub(crate) fn from_name(name: &str) -> Option<Self> {
        Some(FORMATS.iter().find(|format| format.1 == name)?.0)
    }

    pub(crate) const fn name(self) -> &'static str {
        FORMATS[self as usize].1
    }

    pub(crate) const fn extension(self) -> &'static str {
        FORMATS[self as usize].2
    }

    pub(crate) const fn encoding(self) -> Option<&'static str> {
        FORMATS[self as usize].3
    }

    /// Builds an object's body. `name` is the entry name in a ZIP file.
    pub(crate) fn encode(
        self,
        records: &[Bytes],
        delimits: bool,
        name: &str,
    ) -> io::Result<Vec<u8>> {
        let delimiter: &[u8] = if delimits { b"\n" } else { b"" };
        let bytes = records.iter().map(|record| record.len() + delimiter.len());
        let mut plain = Vec::with_capacity(bytes.sum());
        for (number, record) in records.iter().enumerate() {
            if number > 0 {
                plain.extend_from_slice(delimiter);
            }
            plain.extend_from_slice(record);
        }
        match self {
            Compression::Plain => Ok(plain),
            Compression::Gzip => {
                let mut encoder = GzEncoder::new(Vec::new(), flate2::Compression::default());
                encoder.write_all(&plain)?;
                encoder.finish()
            }
            Compression::Zip => zip(&plain, name),
            Compression::Zstd => Ok(compress_to_vec(&plain[..], CompressionLevel::Fastest)),
            Compression::Snappy => {
                let mut framed = SNAPPY_HEADER.to_vec();
                for block in plain.chunks(SNAPPY_BLOCK_BYTES) {
                    push_block(&mut framed, block)?;
                }
                Ok(framed)
            }
            Compression::HadoopSnappy => {
                let mut framed = Vec::new();
                for block in plain.chunks(HADOOP_BLOCK_BYTES) {
                    framed.extend_from_slice(&length_prefix(block)?);
                    push_block(&mut framed, block)?;
                }
                Ok(framed)
            }
        }
    }
}

fn length_prefix(bytes: &[u8]) -> io::Result<[u8; 4]> {
    let length = u32::try_from(bytes.len()).map_err(io::Error::other)?;
    Ok(length.to_be_bytes())
}

fn push_block(framed: &mut Vec<u8>, block: &[u8]) -> io::Result<()> {
    let compressed = snap::raw::Encoder::new().compress_vec(block);
    let compressed = compressed.map_err(io::Error::other)?;
    framed.extend_from_slice(&length_prefix(&compressed)?);
    framed.extend_from_slice(&compressed);
    Ok(())
}

/// Builds a ZIP file with one deflated entry and a fixed timestamp. Source: PKWARE's APPNOTE.TXT, sections 4.3 and 4.4.
fn zip(plain: &[u8], name: &str) -> io::Result<Vec<u8>> {
    const VERSION: u16 = 20;
    const DEFLATED: u16 = 8;
    /// 1980-01-01, the earliest date in the format.
    const DATE: u16 = 0b10_0001;
    let mut encoder = DeflateEncoder::new(Vec::new(), flate2::Compression::default());
    encoder.write_all(plain)?;
    let compressed = encoder.finish()?;
    let small = |length: usize| u32::try_from(length).map_err(io::Error::other);
    let mut header = Vec::new();
    for number in [VERSION, 0, DEFLATED, 0, DATE] {
        header.extend_from_slice(&number.to_le_bytes());
    }
    for number in [
        crc32fast::hash(plain),
        small(compressed.len())?,
        small(plain.len())?,
    ] {
        header.extend_from_slice(&number.to_le_bytes());
    }
    let name_len = u16::try_from(name.len()).map_err(io::Error::other)?;
    header.extend_from_slice(&name_len.to_le_bytes());
    header.extend_from_slice(&[0; 2]);
    let mut file = b"PK\x03\x04".to_vec();
    file.extend_from_slice(&header);
    file.extend_from_slice(name.as_bytes());
    file.extend_from_slice(&compressed);
    let directory = file.len();
    file.extend_from_slice(b"PK\x01\x02");
    file.extend_from_slice(&VERSION.to_le_bytes());
    file.extend_from_slice(&header);
    // Zero for the comment length, disk number, file attributes and offset of the entry.
    file.extend_from_slice(&[0; 14]);
    file.extend_from_slice(name.as_bytes());
    let directory_len = small(file.len() - directory)?;
    file.extend_from_slice(b"PK\x05\x06\0\0\0\0\x01\0\x01\0");
    file.extend_from_slice(&directory_len.to_le_bytes());
    file.extend_from_slice(&small(directory)?.to_le_bytes());
    file.extend_from_slice(&[0; 2]);
    Ok(file)
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;

    use super::*;

    #[test]
    fn compressed_objects_round_trip() {
        let long = vec![b'x'; 300_000];
        let records = [Bytes::from("a"), Bytes::new(), Bytes::from(long)];
        let encode = |compression: Compression, delimits| {
            compression.encode(&records, delimits, "entry").unwrap()
        };
        let plain = encode(Compression::Plain, true);
        assert_eq!((&plain[..4], plain.len()), (&b"a\n\nx"[..], 300_003));
        assert_eq!(encode(Compression::Plain, false).len(), 300_001);
        let mut unpacked = Vec::new();
        let gzip = encode(Compression::Gzip, true);
        flate2::read::GzDecoder::new(&gzip[..])
            .read_to_end(&mut unpacked)
            .unwrap();
        assert_eq!(unpacked, plain);
        assert_eq!(gzip, encode(Compression::Gzip, true), "not deterministic");
        for (compression, header, has_both) in [
            (Compression::Snappy, 16, false),
            (Compression::HadoopSnappy, 0, true),
        ] {
            let framed = encode(compression, true);
            let (mut rest, mut unpacked) = (&framed[header..], Vec::new());
            let take = |rest: &mut &[u8], count: usize| {
                let (taken, left) = rest.split_at(count);
                *rest = left;
                taken.to_vec()
            };
            while !rest.is_empty() {
                if has_both {
                    take(&mut rest, 4);
                }
                let length = take(&mut rest, 4)
                    .try_into()
                    .map(u32::from_be_bytes)
                    .unwrap();
                let block = take(&mut rest, length as usize);
                unpacked.extend(snap::raw::Decoder::new().decompress_vec(&block).unwrap());
            }
            assert_eq!(unpacked, plain, "{compression:?}");
        }
    }
}

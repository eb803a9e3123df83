//! Encodes and decodes the values of rows.

use bytes::{BufMut, Bytes};
use levada_types::Timestamp;
use prost::Message;

use super::RestoreError;
use crate::compatibility;

/// Encodes a row's value.
#[derive(Default)]
pub(crate) struct Writer(pub(super) Vec<u8>);

impl Writer {
    pub(crate) fn u64(&mut self, n: u64) {
        prost::encoding::encode_varint(n, &mut self.0);
    }

    pub(crate) fn time(&mut self, t: Timestamp) {
        self.u64(t.as_millis());
    }

    pub(crate) fn bytes(&mut self, b: &[u8]) {
        self.u64(b.len() as u64);
        self.0.put_slice(b);
    }

    pub(crate) fn finish(self) -> Bytes {
        self.0.into()
    }
}

/// Decodes a row's value. Every method fails if the value is truncated.
pub(crate) struct Reader<'a> {
    rest: &'a [u8],
    what: &'static str,
}

impl<'a> Reader<'a> {
    /// `what` names the row in errors.
    pub(crate) fn new(value: &'a [u8], what: &'static str) -> Self {
        Self { rest: value, what }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }

    /// The number of unread bytes.
    pub(crate) fn remaining(&self) -> usize {
        self.rest.len()
    }

    pub(crate) fn u64(&mut self) -> Result<u64, RestoreError> {
        prost::encoding::decode_varint(&mut self.rest).map_err(|_| RestoreError::Row(self.what))
    }

    pub(crate) fn u32(&mut self) -> Result<u32, RestoreError> {
        u32::try_from(self.u64()?).map_err(|_| RestoreError::Row(self.what))
    }

    pub(crate) fn time(&mut self) -> Result<Timestamp, RestoreError> {
        self.u64().map(Timestamp::from_millis)
    }

    pub(crate) fn bytes(&mut self) -> Result<&'a [u8], RestoreError> {
        let len = usize::try_from(self.u64()?).map_err(|_| RestoreError::Row(self.what))?;
        let (head, rest) = self
            .rest
            .split_at_checked(len)
            .ok_or(RestoreError::Row(self.what))?;
        self.rest = rest;
        Ok(head)
    }

    pub(crate) fn str(&mut self) -> Result<&'a str, RestoreError> {
        std::str::from_utf8(self.bytes()?).map_err(|_| RestoreError::Row(self.what))
    }
}

/// Decodes a row's value as a protobuf message.
pub(crate) fn decode<M: Message + Default>(
    value: &[u8],
    what: &'static str,
) -> Result<M, RestoreError> {
    let message = M::decode(value).map_err(|_| RestoreError::Row(what))?;
    if !compatibility::is_fully_decoded(&message, value.len()) {
        return Err(RestoreError::Newer(what));
    }
    Ok(message)
}

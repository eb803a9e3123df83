//! Reads a rotated file that was compressed with gzip, by the offsets of its original content.
//!
//! Nothing is written to disk. Reads must move forward to be efficient: an earlier offset restarts the decompression.

use std::fs::File;
use std::io::{self, BufReader, Read as _, Seek as _};

use flate2::bufread::MultiGzDecoder;

use crate::limits::HEAD_BYTES;

type Decoder = MultiGzDecoder<BufReader<File>>;

/// The content of a gzip file.
#[derive(Debug)]
pub(crate) struct Archive {
    file: File,
    /// Created by the first read.
    decoder: Option<Box<Decoder>>,
    /// The decompressed bytes from the offset `start` on. The next read usually repeats the last of them.
    buffer: Vec<u8>,
    start: u64,
}

impl Archive {
    pub(crate) fn new(file: &File) -> io::Result<Self> {
        Ok(Self {
            file: file.try_clone()?,
            decoder: None,
            buffer: Vec::new(),
            start: 0,
        })
    }

    /// The first bytes of the content, as far as they are intact.
    pub(crate) fn head(&mut self) -> Vec<u8> {
        self.read_at(0, HEAD_BYTES).0.to_vec()
    }

    /// Decompresses everything. Returns the size of the intact content, and the error that ended it, if any.
    pub(crate) fn measure(&mut self) -> (u64, Option<io::Error>) {
        const STEP_BYTES: usize = 256 * 1024;
        let mut size = 0;
        loop {
            let (bytes, error) = self.read_at(size, STEP_BYTES);
            size += bytes.len() as u64;
            if bytes.len() < STEP_BYTES || error.is_some() {
                (self.decoder, self.buffer) = (None, Vec::new());
                return (size, error);
            }
        }
    }

    /// Up to `len` bytes from `offset` on, and the error that prevented reading more.
    pub(crate) fn read_at(&mut self, offset: u64, len: usize) -> (&[u8], Option<io::Error>) {
        let error = self.fill(offset, len).err();
        if error.is_some() {
            self.decoder = None;
        }
        (&self.buffer[..len.min(self.buffer.len())], error)
    }

    fn fill(&mut self, offset: u64, len: usize) -> io::Result<()> {
        let decoder = match self.decoder.take().filter(|_| offset >= self.start) {
            Some(decoder) => decoder,
            None => {
                (self.buffer, self.start) = (Vec::new(), 0);
                self.file.rewind()?;
                Box::new(Decoder::new(BufReader::new(self.file.try_clone()?)))
            }
        };
        let decoder = self.decoder.insert(decoder);
        let skipped = offset - std::mem::replace(&mut self.start, offset);
        let buffered = skipped.min(self.buffer.len() as u64);
        self.buffer.drain(..buffered as usize);
        io::copy(&mut decoder.take(skipped - buffered), &mut io::sink())?;
        let missing = len.saturating_sub(self.buffer.len()) as u64;
        decoder.take(missing).read_to_end(&mut self.buffer)?;
        Ok(())
    }
}

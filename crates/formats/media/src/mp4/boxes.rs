//! Writes MP4 boxes, which consist of a size, a four-letter type and the content.

/// Writes a box whose content `fill` writes.
pub(super) fn put(out: &mut Vec<u8>, name: &[u8; 4], fill: impl FnOnce(&mut Vec<u8>)) {
    let start = out.len();
    out.extend_from_slice(&[0; 4]);
    out.extend_from_slice(name);
    fill(out);
    // Only headers and tables are written here, and the limits on their inputs keep them far below 4 GiB.
    let size = u32::try_from(out.len() - start).unwrap_or(u32::MAX);
    out[start..start + 4].copy_from_slice(&size.to_be_bytes());
}

/// Writes a box that begins with a version and flags.
pub(super) fn put_full(
    out: &mut Vec<u8>,
    name: &[u8; 4],
    version: u8,
    flags: u32,
    fill: impl FnOnce(&mut Vec<u8>),
) {
    put(out, name, |out| {
        u32s(out, &[u32::from(version) << 24 | flags]);
        fill(out);
    });
}

/// Writes 32-bit big-endian integers.
pub(super) fn u32s(out: &mut Vec<u8>, numbers: &[u32]) {
    for number in numbers {
        out.extend_from_slice(&number.to_be_bytes());
    }
}

/// Writes 16-bit big-endian integers.
pub(super) fn u16s(out: &mut Vec<u8>, numbers: &[u16]) {
    for number in numbers {
        out.extend_from_slice(&number.to_be_bytes());
    }
}

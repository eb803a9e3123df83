//! Fast JSON string escaping. serde checks one byte at a time, which dominates the cost of responses that contain
//! messages.

/// Bytes that are checked together.
const BLOCK: usize = 32;
const HEX: &[u8; 16] = b"0123456789abcdef";

/// Appends UTF-8 text as a JSON string.
pub fn write_text(json: &mut Vec<u8>, text: &[u8]) {
    json.push(b'"');
    let (blocks, rest) = text.as_chunks::<BLOCK>();
    for block in blocks {
        if has(block, |byte| is_control(byte) || is_marked(byte)) {
            write_block(json, block);
        } else {
            json.extend_from_slice(block);
        }
    }
    write_block(json, rest);
    json.push(b'"');
}

const fn is_control(byte: u8) -> bool {
    byte < 0x20
}

const fn is_marked(byte: u8) -> bool {
    byte == b'"' || byte == b'\\'
}

/// Whether any byte satisfies the predicate. The loop has no branch, so a block takes only a few instructions.
fn has(bytes: &[u8], predicate: impl Fn(u8) -> bool) -> bool {
    bytes
        .iter()
        .fold(false, |found, &byte| found | predicate(byte))
}

fn write_block(json: &mut Vec<u8>, block: &[u8]) {
    if has(block, is_control) {
        for &byte in block {
            write_byte(json, byte);
        }
        return;
    }
    // Embedded JSON has a quote every few bytes, too often to branch on. The buffer is therefore prefilled with
    // backslashes.
    let mut written = [b'\\'; 2 * BLOCK];
    let mut end = 0;
    for &byte in block {
        end += usize::from(is_marked(byte));
        written[end] = byte;
        end += 1;
    }
    json.extend_from_slice(&written[..end]);
}

fn write_byte(json: &mut Vec<u8>, byte: u8) {
    let letter = match byte {
        b'\n' => b'n',
        b'\r' => b'r',
        b'\t' => b't',
        0x08 => b'b',
        0x0C => b'f',
        byte if is_control(byte) => {
            json.extend_from_slice(b"\\u00");
            let digits = [byte >> 4, byte & 0xF].map(|digit| HEX[usize::from(digit)]);
            return json.extend_from_slice(&digits);
        }
        byte if is_marked(byte) => byte,
        byte => return json.push(byte),
    };
    json.extend_from_slice(&[b'\\', letter]);
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn written(text: &str) -> String {
        let mut json = Vec::new();
        write_text(&mut json, text.as_bytes());
        String::from_utf8(json).unwrap()
    }

    #[test]
    fn every_character_is_escaped_like_serde() {
        let all: String = (0..0x3000).filter_map(char::from_u32).collect();
        assert_eq!(written(&all), serde_json::to_string(&all).unwrap());
    }

    proptest! {
        #[test]
        fn arbitrary_text_is_escaped_like_serde(plain in "[a-z]{0,70}", text in "(\\PC|[\"\\\\\n\u{1}]){0,40}") {
            let text = plain + &text;
            prop_assert_eq!(written(&text), serde_json::to_string(&text).unwrap());
        }
    }
}

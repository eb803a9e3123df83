//! Writing long texts into JSON. serde looks at each byte by itself, which is most of the work of an answer that carries messages.

/// Bytes that are looked at together.
const BLOCK: usize = 32;
const HEX: &[u8; 16] = b"0123456789abcdef";

/// Appends a text, which is UTF-8, as a string of JSON.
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

/// Looks at all of them without a branch, which is a few instructions for a block.
fn has(bytes: &[u8], is_wanted: impl Fn(u8) -> bool) -> bool {
    bytes
        .iter()
        .fold(false, |found, &byte| found | is_wanted(byte))
}

fn write_block(json: &mut Vec<u8>, block: &[u8]) {
    if has(block, is_control) {
        for &byte in block {
            write_byte(json, byte);
        }
        return;
    }
    // A document within a text has a quote every few bytes, too many to branch at: the backslash in front of it stands there already.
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
    fn each_character_is_as_serde_writes_it() {
        let all: String = (0..0x3000).filter_map(char::from_u32).collect();
        assert_eq!(written(&all), serde_json::to_string(&all).unwrap());
    }

    proptest! {
        #[test]
        fn any_text_is_as_serde_writes_it(plain in "[a-z]{0,70}", text in "(\\PC|[\"\\\\\n\u{1}]){0,40}") {
            let text = plain + &text;
            prop_assert_eq!(written(&text), serde_json::to_string(&text).unwrap());
        }
    }
}

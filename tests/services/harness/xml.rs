//! Converts XML responses to JSON, so that tests read the responses of all protocols in the same way.

use quick_xml::Reader;
use quick_xml::escape::unescape;
use quick_xml::events::Event;
use serde_json::{Map, Value};

/// Returns the content of the root element. Lists, maps and S3's `Contents` become arrays, and all other values are strings.
pub(super) fn to_json(xml: &str) -> Value {
    let mut reader = Reader::from_str(xml);
    while !matches!(reader.read_event().unwrap(), Event::Start(_) | Event::Eof) {}
    read_content(&mut reader)
}

fn read_content(reader: &mut Reader<&[u8]>) -> Value {
    let (mut text, mut fields, mut items) = (String::new(), Map::new(), Vec::new());
    loop {
        match reader.read_event().unwrap() {
            Event::Start(element) => {
                let name = element.name().as_ref().to_owned();
                let content = read_content(reader);
                match name.as_str() {
                    "member" | "entry" => items.push(content),
                    "Contents" => {
                        let objects = fields.entry(name).or_insert(Value::Array(Vec::new()));
                        objects.as_array_mut().unwrap().push(content);
                    }
                    _ => drop(fields.insert(name, content)),
                }
            }
            Event::Text(part) => text += &part,
            Event::GeneralRef(entity) => {
                text += &unescape(&format!("&{};", &*entity)).unwrap();
            }
            Event::End(_) | Event::Eof => break,
            _ => {}
        }
    }
    match (items.is_empty(), fields.is_empty()) {
        (false, _) => Value::Array(items),
        (true, false) => Value::Object(fields),
        (true, true) => Value::String(text),
    }
}

//! Parses Query protocol responses into elements and text. Attributes and namespaces are ignored.

use std::collections::BTreeMap;

use quick_xml::escape::resolve_predefined_entity;
use quick_xml::events::Event;
use quick_xml::reader::Reader;

/// Maximum nesting depth. AWS's responses have seven levels.
const DEPTH_MAX: usize = 32;

/// An element with its text and children.
#[derive(Debug, Default, PartialEq)]
pub struct Element {
    name: String,
    text: String,
    children: Vec<Element>,
}

impl Element {
    /// Parses a document, and returns its root.
    pub fn parse(text: &str) -> Option<Self> {
        let mut reader = Reader::from_str(text);
        // The stack of open elements. The first is a sentinel that receives the root as its child.
        let mut open = vec![Self::default()];
        loop {
            match reader.read_event().ok()? {
                Event::Start(start) if open.len() < DEPTH_MAX => open.push(Self {
                    name: start.local_name().as_ref().to_owned(),
                    ..Self::default()
                }),
                Event::Start(_) => return None,
                Event::Empty(start) => open.last_mut()?.children.push(Self {
                    name: start.local_name().as_ref().to_owned(),
                    ..Self::default()
                }),
                Event::End(_) => {
                    let closed = open.pop()?;
                    open.last_mut()?.children.push(closed);
                }
                Event::Text(text) => open.last_mut()?.text.push_str(&text),
                Event::CData(text) => open.last_mut()?.text.push_str(&text),
                Event::GeneralRef(name) => {
                    let open = &mut open.last_mut()?.text;
                    match name.resolve_char_ref().ok()? {
                        Some(c) => open.push(c),
                        None => open.push_str(resolve_predefined_entity(&name)?),
                    }
                }
                Event::Eof => break,
                _ => {}
            }
        }
        let [document] = <[Self; 1]>::try_from(open).ok()?;
        document.children.into_iter().next()
    }

    /// All descendants with this name, at any depth. In AWS's responses each name has one meaning.
    pub fn all<'a>(&'a self, name: &str) -> Vec<&'a Self> {
        let mut found = Vec::new();
        for child in &self.children {
            if child.name == name {
                found.push(child);
            } else {
                found.extend(child.all(name));
            }
        }
        found
    }

    /// The text of the first element of a name, if it has one. Some servers put it on a line of its own.
    pub fn text(&self, name: &str) -> Option<String> {
        let found = self.all(name).first()?.text.trim().to_owned();
        Some(found).filter(|text| !text.is_empty())
    }

    /// The texts of all elements of a name.
    pub fn texts(&self, name: &str) -> Vec<String> {
        let found = self.all(name).into_iter();
        found.map(|one| one.text.trim().to_owned()).collect()
    }

    /// The pairs in all elements of the name `pair`, each with a name and a value in an element of its own.
    pub fn pairs(&self, pair: &str, name: &str, value: &str) -> BTreeMap<String, String> {
        let pairs = self.all(pair).into_iter();
        pairs
            .filter_map(|pair| Some((pair.text(name)?, pair.text(value).unwrap_or_default())))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pairs_are_found_at_any_depth() {
        let text = "<?xml version=\"1.0\"?>\n<R xmlns=\"x\"><Result><Attribute>\n<Name>Policy</Name>\
                    <Value>{&quot;a&quot;:&#34;&lt;é&#34;}</Value></Attribute><Attribute><Name>Empty</Name><Value/></Attribute></Result></R>";
        let root = Element::parse(text).unwrap();
        let pairs = root.pairs("Attribute", "Name", "Value");
        assert_eq!(
            (pairs["Policy"].as_str(), pairs["Empty"].as_str()),
            ("{\"a\":\"<é\"}", "")
        );
        assert_eq!(root.text("Token"), None);
    }

    #[test]
    fn malformed_document_returns_none() {
        for text in [
            "",
            "There was an error.",
            "<a><b></a>",
            "<a>&unknown;</a>",
            "<a>",
        ] {
            assert_eq!(Element::parse(text), None, "{text}");
        }
        assert_eq!(Element::parse(&"<a>".repeat(100_000)), None);
    }
}

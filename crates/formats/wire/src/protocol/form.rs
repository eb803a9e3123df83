//! Parses the Query protocol's form into a tree of dotted keys such as `Attribute.1.Name`.
//!
//! Keys come from the URL's query and from a POST body. For duplicate keys, the first wins. Lists are flattened
//! (`Name.1`, `Name.2`) and sorted by number, with gaps allowed. A one-element list may omit the number, as the oldest
//! clients do: `Attribute.Name=...`, `AttributeName=All`.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use bytes::Bytes;

use crate::error::AwsError;
use crate::protocol::json::{NOT_BASE64, from_base64};

/// Key-value pairs in one form. A batch of 10 messages with 10 attributes each has 460, but some clients resend every
/// attribute name that they have ever requested.
pub const FORM_PAIRS_MAX: usize = 16_384;
/// Nodes in the tree, which limits its memory to about 2 MiB for short keys. The batch above has 563.
const FORM_NODES_MAX: usize = 16_384;
/// Dots in one key: `SendMessageBatchRequestEntry.1.MessageAttribute.1.Value.BinaryListValue.1` has 6.
const FORM_DEPTH_MAX: usize = 10;

/// A form, or the part of it below one key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Form {
    value: Option<String>,
    children: BTreeMap<String, Form>,
}

impl Form {
    /// Reads a URL's query and a body, both `application/x-www-form-urlencoded`.
    pub fn parse(query: &[u8], body: &[u8]) -> Result<Self, AwsError> {
        let mut root = Self::default();
        let mut nodes = 0;
        let pairs = form_urlencoded::parse(body).chain(form_urlencoded::parse(query));
        for (n, (key, value)) in pairs.enumerate() {
            if n == FORM_PAIRS_MAX {
                return Err(too_many());
            }
            let mut node = &mut root;
            for (depth, segment) in key.split('.').enumerate() {
                if depth > FORM_DEPTH_MAX {
                    let message = "A parameter of the request is nested too deeply.";
                    return Err(AwsError::serialization(message));
                }
                node = match node.children.entry(segment.to_owned()) {
                    Entry::Occupied(child) => child.into_mut(),
                    Entry::Vacant(slot) => {
                        nodes += 1;
                        if nodes > FORM_NODES_MAX {
                            return Err(too_many());
                        }
                        slot.insert(Self::default())
                    }
                };
            }
            node.value.get_or_insert_with(|| value.into_owned());
        }
        Ok(root)
    }

    /// Whether the form has no parameters.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.value.is_none() && self.children.is_empty()
    }

    /// The text at `key`, which holds no dot.
    #[inline]
    pub fn get(&self, key: &str) -> Option<&str> {
        self.children.get(key)?.value.as_deref()
    }

    /// Sets the text at `key` unless the request did.
    #[inline]
    pub fn set_default(&mut self, key: &str, value: &str) {
        self.children
            .entry(key.to_owned())
            .or_default()
            .value
            .get_or_insert_with(|| value.to_owned());
    }

    /// The text at `key`, empty if there is none.
    #[inline]
    pub fn text(&self, key: &str) -> String {
        self.get(key).unwrap_or("").to_owned()
    }

    /// The text at `key`.
    #[inline]
    pub fn opt_text(&self, key: &str) -> Option<String> {
        self.get(key).map(str::to_owned)
    }

    /// The integer at `key`. An empty value counts as none.
    pub fn opt_int(&self, key: &str) -> Result<Option<i64>, AwsError> {
        match self.get(key) {
            None | Some("") => Ok(None),
            Some(text) => match text.parse() {
                Ok(n) => Ok(Some(n)),
                Err(_) => Err(AwsError::serialization(
                    "STRING_VALUE can not be converted to an Integer",
                )),
            },
        }
    }

    /// The bytes at `key`, in base64.
    pub fn opt_blob(&self, key: &str) -> Result<Option<Bytes>, AwsError> {
        let Some(text) = self.get(key) else {
            return Ok(None);
        };
        from_base64(text)
            .map(Some)
            .ok_or_else(|| AwsError::serialization(NOT_BASE64))
    }

    /// The part of the form below `key`.
    #[inline]
    pub fn below(&self, key: &str) -> Option<&Form> {
        self.children.get(key)
    }

    /// The elements of the list or map at `key`, by number. The unflattened `key.member.1` and `key.entry.1`
    /// are read as well.
    pub fn list(&self, key: &str) -> Vec<&Form> {
        let Some(mut list) = self.children.get(key) else {
            return Vec::new();
        };
        let wrapped = |name: &str| list.children.get(name);
        if let Some(inner) = wrapped("member").or_else(|| wrapped("entry")) {
            list = inner;
        }
        let mut elements: Vec<(u32, &Form)> = list
            .children
            .iter()
            .filter_map(|(n, form)| Some((n.parse().ok()?, form)))
            .collect();
        elements.sort_by_key(|(n, _)| *n);
        if elements.is_empty() {
            return if list.is_empty_list() {
                Vec::new()
            } else {
                vec![list]
            };
        }
        elements.into_iter().map(|(_, form)| form).collect()
    }

    /// Whether `key` has a value other than an empty list.
    #[inline]
    pub fn has(&self, key: &str) -> bool {
        self.children
            .get(key)
            .is_some_and(|form| !form.is_empty_list())
    }

    /// SDKs write an empty list as an empty text: `AttributeName=`.
    fn is_empty_list(&self) -> bool {
        self.children.is_empty() && self.value.as_deref() == Some("")
    }

    /// The texts of the list at `key`.
    #[inline]
    pub fn texts(&self, key: &str) -> Vec<String> {
        self.list(key)
            .into_iter()
            .filter_map(|form| form.value.clone())
            .collect()
    }

    /// The strings of the list at `key`, or `None` if it is absent. The list may be empty.
    #[inline]
    pub fn opt_texts(&self, key: &str) -> Option<Vec<String>> {
        self.children.contains_key(key).then(|| self.texts(key))
    }

    /// The map at `key`, written as `key.1.Name` and `key.1.Value`, or under other member names.
    #[inline]
    pub fn text_map(&self, key: &str, name: &str, value: &str) -> BTreeMap<String, String> {
        self.list(key)
            .into_iter()
            .filter_map(|entry| Some((entry.opt_text(name)?, entry.text(value))))
            .collect()
    }
}

fn too_many() -> AwsError {
    AwsError::serialization("The request has too many parameters.")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn list_elements_are_sorted_by_number() {
        let form = Form::parse(
            b"",
            b"A.10=ten&A.2=two&A.1=one&A.x=none&B.member.1=b&M.entry.1.key=k&M.entry.1.value=v",
        )
        .unwrap();
        assert_eq!(form.texts("A"), ["one", "two", "ten"]);
        assert_eq!(form.texts("B"), ["b"]);
        assert_eq!(form.text_map("M", "key", "value")["k"], "v");
        assert!(form.texts("C").is_empty());
    }

    #[test]
    fn single_element_list_may_omit_its_number() {
        let form = Form::parse(b"", b"A=all&B.Name=n&B.Value=v").unwrap();
        assert_eq!(form.texts("A"), ["all"]);
        assert_eq!(form.text_map("B", "Name", "Value")["n"], "v");
    }

    #[test]
    fn empty_string_is_an_empty_list() {
        let form = Form::parse(b"", b"A=&B.1=").unwrap();
        assert!(form.texts("A").is_empty());
        assert_eq!(form.opt_texts("A"), Some(Vec::new()));
        assert_eq!(form.texts("B"), [""]);
    }

    #[test]
    fn body_takes_precedence_over_query() {
        let form = Form::parse(b"Action=FromQuery&Only=query", b"Action=From+Body%21").unwrap();
        assert_eq!(form.get("Action"), Some("From Body!"));
        assert_eq!(form.get("Only"), Some("query"));
    }

    #[test]
    fn oversized_form_is_rejected() {
        assert!(Form::parse(b"", "a=1&".repeat(FORM_PAIRS_MAX).as_bytes()).is_ok());
        assert!(Form::parse(b"", "a=1&".repeat(FORM_PAIRS_MAX + 1).as_bytes()).is_err());
        assert!(
            Form::parse(
                b"",
                format!("a{}=1", ".a".repeat(FORM_DEPTH_MAX)).as_bytes()
            )
            .is_ok()
        );
        assert!(
            Form::parse(
                b"",
                format!("a{}=1", ".a".repeat(FORM_DEPTH_MAX + 1)).as_bytes()
            )
            .is_err()
        );
        let distinct: String = (0..FORM_NODES_MAX).map(|i| format!("a{i}&")).collect();
        assert!(Form::parse(b"", distinct.as_bytes()).is_ok());
        let deep: String = (0..FORM_NODES_MAX / 2)
            .map(|i| format!("a{i}.b&"))
            .collect();
        assert!(Form::parse(b"", deep.as_bytes()).is_ok());
        assert!(Form::parse(b"", format!("{deep}c").as_bytes()).is_err());
    }
}

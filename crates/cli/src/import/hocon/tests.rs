//! Tests of the HOCON parser: values as JSON, error lines, and bounded work on any input.

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use serde_json::{Value as Json, json};

use super::*;

fn variable(name: &str) -> Option<String> {
    (name == "HOME_REGION").then(|| "eu-west-1".to_owned())
}

fn as_json(value: &Value) -> Json {
    match value {
        Value::Null => Json::Null,
        Value::Text(text) => json!(text),
        Value::List(items) => items.iter().map(|item| as_json(&item.value)).collect(),
        Value::Object(members) => members_as_json(members),
    }
}

fn members_as_json(members: &Members) -> Json {
    let members = members.iter();
    Json::Object(
        members
            .map(|(key, found)| (key.clone(), as_json(&found.value)))
            .collect(),
    )
}

fn meaning(text: &str) -> Result<Json, Problem> {
    read(text, &variable).map(|document| members_as_json(&document.root))
}

fn check(text: &str, expected: Json) {
    assert_eq!(meaning(text), Ok(expected), "{text}");
}

fn assert_rejected(text: &str, line: usize, word: &str) {
    let problem = meaning(text).unwrap_err();
    assert!(
        problem.line == line && problem.why.contains(word),
        "{text}: {problem}"
    );
}

#[test]
fn all_object_syntaxes_are_parsed() {
    let expected = json!({"a": {"b": "1", "c d": "x y"}});
    for text in [
        "a { b = 1, \"c d\" = \"x y\" }",
        "{ a : { b : 1\n c d : x y } } // end",
        "a.b=1\na.\"c d\"=x y   # comment",
        "a = {b = 0}\na { b = 1, }\na.c d = \"x\" y",
        "\r\n\ta\u{a0}=\r\n{\tb =\t1\r\nc d = x \"y\"\r\n}\r\n",
        "a = 5\na = {b: 1} {\"c d\": x y}",
    ] {
        check(text, expected.clone());
    }
}

#[test]
fn string_content_is_preserved() {
    check(
        "url = http\"://\"x, dots = a.b-c/d, e = \"\\u00fc\\n\\uD83D\\uDE00\", t = \"\"\"a\"b\n\\\"\"\"\", n = null, empty = \"\"",
        json!({"url": "http://x", "dots": "a.b-c/d", "e": "ü\n😀", "t": "a\"b\n\\\"", "n": null, "empty": ""}),
    );
    check(
        "l = [1, two words\n\"3\", [4]]",
        json!({"l": ["1", "two words", "3", ["4"]]}),
    );
}

#[test]
fn substitutions_use_file_before_environment() {
    check(
        "a = 1, a = 2, b = ${a}s, c = ${HOME_REGION}, d = ${?NONE}, e = x${?NONE}y",
        json!({"a": "2", "b": "2s", "c": "eu-west-1", "e": "xy"}),
    );
    check(
        "wait = 5 s, wait = ${?NONE}, q { a = ${base} { x = 2 }, b { v = ${q.a.x} } }, base { x = 1, y = 1 }",
        json!({"wait": "5 s", "base": {"x": "1", "y": "1"}, "q": {"a": {"x": "2", "y": "1"}, "b": {"v": "2"}}}),
    );
}

#[test]
fn self_reference_resolves_to_previous_value() {
    check(
        "p = a, p = ${p}\":b\", l = [1], l += 2, l += 3, m += 4, o { x = 1 }, o = ${o} { y = 2 }",
        json!({"p": "a:b", "l": ["1", "2", "3"], "m": ["4"], "o": {"x": "1", "y": "2"}}),
    );
    assert_rejected("a = ${b}\nb = ${a}", 2, "is not defined");
}

#[test]
fn errors_include_line_number() {
    assert_rejected("a = 1\nb {\n c = 2\n", 2, "never closed");
    assert_rejected("a = 1\n}", 2, "without a matching");
    assert_rejected("a = 1\n\nb = \"x\ny\"", 3, "unterminated string");
    assert_rejected("q { name = x max = 3 }", 1, "comma");
    assert_rejected("a\nb = 1", 1, "followed by the end of the line");
    assert_rejected("a = 1\nb = ${NONE}", 2, "${?NONE}");
    assert_rejected("a = 1,, b = 2", 1, "comma");
    assert_rejected("a =", 1, "no value");
    assert_rejected("a = x@y", 1, "quotes");
    assert_rejected("a..b = 1", 1, "dot");
    assert_rejected("[1]", 1, "list");
    assert_rejected("a = {} 5", 1, "different types");
}

#[test]
fn includes_are_listed_and_may_be_keys() {
    let document = read(
        "include classpath(\"a.conf\") // once\ninclude = 1\n\tinclude \"b\"",
        &variable,
    )
    .unwrap();
    let expected = [
        (1, "classpath(\"a.conf\")".to_owned()),
        (3, "\"b\"".to_owned()),
    ];
    assert_eq!(document.includes, expected);
    assert_eq!(members_as_json(&document.root), json!({"include": "1"}));
}

#[test]
fn exponential_expansion_is_rejected() {
    let doubled: String = (0..40)
        .map(|n| format!("a{} = ${{a{n}}}${{a{n}}}\n", n + 1))
        .collect();
    assert!(meaning(&format!("a0 = xx\n{doubled}")).is_err());
    let doubled: String = (0..40)
        .map(|n| format!("a{} {{ p = ${{a{n}}}, q = ${{a{n}}} }}\n", n + 1))
        .collect();
    assert!(meaning(&format!("a0 {{ x = 1 }}\n{doubled}")).is_err());
    let chain: String = (0..5_000)
        .map(|n| format!("a{n} = ${{a{}}}\n", n + 1))
        .collect();
    assert!(meaning(&chain).is_err());
    assert!(meaning(&"a {".repeat(100_000)).is_err());
    assert!(meaning(&format!("a = {}", "[".repeat(100_000))).is_err());
    assert!(meaning(&format!("{} = 1", ["a"; 100_000].join("."))).is_err());
}

/// Generates nested objects with strings.
fn trees() -> impl Strategy<Value = Json> {
    let key = "[a-z .\"\\\\$ü]{1,4}";
    let text = any::<String>().prop_map(Json::String);
    let tree = text.prop_recursive(3, 24, 4, move |inner| {
        proptest::collection::btree_map(key, inner, 0..4)
            .prop_map(|members| Json::Object(members.into_iter().collect()))
    });
    proptest::collection::btree_map(key, tree, 0..4)
        .prop_map(|members| Json::Object(members.into_iter().collect()))
}

/// Writes each string on its own line, with its whole path as a dotted key.
fn dotted(tree: &Json, path: &str, out: &mut String) {
    match tree.as_object() {
        Some(members) if !members.is_empty() => {
            for (key, value) in members {
                let dot = if path.is_empty() { "" } else { "." };
                dotted(value, &format!("{path}{dot}{}", json!(key)), out);
            }
        }
        _ if path.is_empty() => {}
        _ => out.push_str(&format!("{path} = {tree}\r\n")),
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 256, failure_persistence: None, rng_seed: RngSeed::Fixed(9324), ..ProptestConfig::default() })]

    #[test]
    fn json_and_dotted_keys_round_trip(tree in trees()) {
        prop_assert_eq!(meaning(&tree.to_string()), Ok(tree.clone()));
        let mut lines = String::new();
        dotted(&tree, "", &mut lines);
        prop_assert_eq!(meaning(&lines), Ok(tree));
    }

    #[test]
    fn arbitrary_text_parses_or_fails_cleanly(text in "([ab.,={}\\[\\]\"\n ]|\\$\\{|\\+=|//|include |\\PC){0,40}") {
        if let Err(problem) = meaning(&text) {
            prop_assert!(problem.line >= 1 && problem.line <= text.matches('\n').count() + 1);
        }
    }
}

//! Queries match jq 1.6, and stay within their limits.

use super::*;
use crate::json::DEPTH_MAX;

/// The partition key that `filter` extracts.
fn extract(filter: &str, record: &str) -> Result<String, String> {
    let record = Record::new(record.to_owned().into(), 86_400_000);
    let query = Query::parse(&format!("{{a: ({filter})}}"))?;
    Ok(query
        .with_compiled(|query| query.run(&record))??
        .into_values()
        .collect())
}

/// The first line is a record. Each further line has a filter and the output of `jq -r`.
#[test]
fn query_results_match_jq_1_6() {
    let (record, cases) = include_str!("jq_results.tsv").split_once('\n').unwrap();
    let mismatches = cases.lines().filter_map(|line| {
        let (filter, expected) = line.split_once('\t').unwrap();
        let result = extract(filter, record);
        (result.as_deref() != Ok(expected)).then(|| format!("{line}: {result:?}"))
    });
    assert_eq!(mismatches.collect::<Vec<_>>(), [""; 0]);
}

#[test]
fn large_integers_keep_their_digits() {
    let id = "123456789012345678901234567890";
    assert_eq!(extract("tostring | tonumber", id).unwrap(), id);
    assert_eq!(
        extract("length", "-9223372036854775808").unwrap(),
        "9223372036854775808"
    );
}

#[test]
fn now_returns_the_arrival_time() {
    assert_eq!(
        extract("now | todate", "{}").unwrap(),
        "1970-01-02T00:00:00Z"
    );
}

#[test]
fn unusable_records_fail_with_a_reason() {
    for (filter, record, reason) in [
        (".id", "no json", "Non JSON record provided"),
        (".id", "{}{}", "Non JSON record provided"),
        (".id", "{}", "must not be null or empty: a"),
        (".", "{}", "must not be null or empty: a"),
        (".id", "[1]", "cannot index"),
        (".[]", "[]", "did not return an object"),
        (".id", &"[".repeat(DEPTH_MAX + 1), "levels"),
        ("fromjson", &format!("{:?}", "[".repeat(100_000)), "levels"),
        ("1 / .", "0", "division by zero"),
        ("gmtime", "1700000000000000000", "out of range"),
        ("mktime", "[1,127,1,1,1,1]", "out of range"),
        ("test(.)", r#""(a{300}){300}""#, "invalid regex"),
    ] {
        let error = extract(filter, record).unwrap_err();
        assert!(error.contains(reason), "{filter}: {error}");
    }
}

#[test]
fn expensive_queries_exhaust_the_budget() {
    for filter in [
        "[range(1e12)]",
        "range(1e12) | empty",
        "try (range(0; 1; 0) | empty) catch 1",
        "reduce range(99) as $i (.; . + .)",
        "reduce range(99) as $i (.; [., .])",
        "reduce range(1e9) as $i (.; [.])",
        "reduce range(1e9) as $i (.; 1)",
        "reduce range(99) as $i (.; tojson)",
        r#"reduce range(99) as $i (.; "\(.)\(.)")"#,
        ". * 1e15",
        r#". * 1e5 | split("")"#,
        r#". * 1e4 | gsub("x*y|x"; "")"#,
        ". * 1e5 | indices(.[:50000])",
        "(. * 1e5) as $s | [range(1e3)] | join($s)",
        "(. * 1e5) as $s | [range(1e3) | null] | .[] += $s",
        ". * 1e5 | range(1e3) as $i | try .a",
        "[range(1e4)] | has(range(1e3)) | empty",
        "[range(1e4)] | (select(range(1e3)) | .[0]) = 1",
        &format!("{} | empty", ["(1,1)"; 60].join("+")),
    ] {
        let error = extract(filter, r#""x""#).expect_err(filter);
        assert!(error.contains("work limit"), "{filter}: {error}");
    }
}

#[test]
fn io_recursion_and_internal_functions_are_rejected() {
    for filter in [
        "env",
        "$ENV",
        "input",
        "debug",
        "halt",
        "def f: f; f",
        "repeat(.)",
        "_query",
        "strftime",
        ". as {(env): $x} | 1",
        "{\"\\(env)\"}",
        ".[env]",
        "@sh \"\\(.)\"",
    ] {
        assert!(Query::parse(filter).is_err(), "{filter}");
    }
}

#[test]
fn most_deeply_nested_queries_do_not_overflow_stack() {
    for (open, close, count) in [
        ("(", ")", 250),
        ("-", "", 500),
        ("0+", "", 500),
        ("floor|", "", 500),
        ("try ", "", 500),
    ] {
        let filter = format!("{}1{}", open.repeat(count), close.repeat(count));
        assert_eq!(extract(&filter, "1").as_deref(), Ok("1"), "{open}");
        assert!(Query::parse(&open.repeat(100_000)).is_err());
    }
}

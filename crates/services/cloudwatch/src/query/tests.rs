//! Metric math: the examples in AWS's user guide, errors, limits and properties.

use proptest::prelude::*;
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};
use serde_json::{Value as Json, json};

use super::*;
use crate::point::Point;

/// One value per minute; `None` is a gap.
type Values = Vec<Option<f64>>;

const MINUTE_MS: u64 = 60_000;
const MINUTES: u64 = 5;

fn parse(query: &Json) -> Result<DataQuery, QueryError> {
    DataQuery::parse(&serde_json::from_value(query.clone()).unwrap())
}

fn periods(values: &[Option<f64>]) -> Periods {
    let values = values.iter().zip(0..);
    values
        .filter_map(|(value, minute)| {
            Some((minute * MINUTE_MS, Point::from_samples((*value)?, 1.0)))
        })
        .collect()
}

/// Evaluates an expression over metrics named `m1`, `m2` and so on.
fn eval(metrics: &[Values], expression: &str) -> Result<Vec<Values>, String> {
    let stat = |name: &str| json!({ "Metric": { "Namespace": "n", "MetricName": name }, "Period": 60, "Stat": "Sum" });
    let names = (1..=metrics.len()).map(|n| format!("m{n}"));
    let mut documents: Vec<Json> = names
        .map(|id| json!({ "Id": id, "MetricStat": stat(&id), "ReturnData": false }))
        .collect();
    documents.push(json!({ "Id": "e", "Expression": expression }));
    let queries = documents.iter().map(parse).collect::<Result<Vec<_>, _>>();
    let queries = queries.map_err(|error| error.to_string())?;
    check(&queries).map_err(|error| error.to_string())?;
    let of_metrics = metrics
        .iter()
        .map(|values| vec![("None".to_owned(), periods(values))]);
    let results = results(&queries, of_metrics.collect(), 0, MINUTES * MINUTE_MS)
        .map_err(|error| error.to_string())?;
    let values = results.into_iter().map(|result| {
        let at = |minute: u64| {
            result
                .points
                .iter()
                .find(|(at, _)| *at == minute * MINUTE_MS)
                .map(|(_, value)| *value)
        };
        (0..MINUTES).map(at).collect()
    });
    Ok(values.collect())
}

/// Parses one value per minute, with `-` for a gap, as in `30 - 0 0 2.5`.
fn values(text: &str) -> Values {
    let mut values: Values = text.split(' ').map(|word| word.parse().ok()).collect();
    values.resize(MINUTES as usize, None);
    values
}

#[test]
fn evaluates_the_user_guide_examples() {
    let metrics = [
        "30 20 0 0",
        "20 - 20 -",
        "1 1 0 0 -",
        "30 - 0 0 30",
        "0 0 20 - 20",
    ]
    .map(values);
    for (expression, expected) in [
        // Comparison and logical operators.
        ("m1 < m2", "0 0 1 0"),
        ("m1 >= 30", "1 0 0 0"),
        ("m1 > 15 AND m2 > 15", "1 0 0 0"),
        ("m1 > 15 || m2 > 15", "1 1 1 0"),
        ("m1 != 0 && (m1 == 20)", "0 1 0 0"),
        // IF.
        ("IF(m3, m4, m5)", "30 0 20 - -"),
        ("IF(m3, 5, m5)", "5 5 20 - -"),
        ("IF(m3, m4, 5)", "30 0 5 5 -"),
        ("IF(m1<25, m1)", "- 20 0 0"),
        ("IF(1, m1, m2)", "30 20 0 0"),
        ("IF(0, m1)", "-"),
        // Arithmetic. Missing points are 0, and division by 0 drops the point.
        ("m1 - m2", "10 20 -20 0"),
        ("m2 / m1", "0.6666666666666666 0 - -"),
        ("100 * m1 / SUM(m1)", "60 40 0 0"),
        ("-m1 + 2 ^ 3 ^ 0 * 10 - 5", "-15 -5 15 15"),
        ("2 - 1 - m1", "-29 -19 1 1"),
        // Aggregates.
        ("SUM([m1, m2])", "50 20 20 0"),
        ("AVG([m1, m2])", "25 10 10 0"),
        ("MIN([m1, m2])", "20 20 0 0"),
        ("MAX(METRICS())", "30 20 20 0 30"),
        ("SUM(METRICS(\"m2\"))", "20 - 20 -"),
        ("SUM([METRICS('m1'), m2])", "50 20 20 0"),
        ("m1 - MIN(m1) + MAX(m2) - AVG(m2)", "30 20 0 0"),
        ("m1 * METRIC_COUNT(METRICS())", "150 100 0 0"),
        // Gaps.
        ("FILL(m2, 0)", "20 0 20 0 0"),
        ("FILL(m2, REPEAT)", "20 20 20 20 20"),
        ("FILL(m4, LINEAR)", "30 15 0 0 30"),
        ("FILL(m2, LINEAR)", "20 20 20 - -"),
        ("FILL(m2, m1)", "20 20 20 0 -"),
        ("TIME_SERIES(7)", "7 7 7 7 7"),
        // Differences and rounding.
        ("DIFF(m1)", "- -10 -20 0"),
        ("RATE(m4) * 60", "- - -15 0 30"),
        ("m1 / PERIOD(m1)", "0.5 0.3333333333333333 0 0"),
        (
            "ABS(DIFF(m1)) + CEIL(m1 / 40) - FLOOR(m1 / 40)",
            "1 11 20 0",
        ),
    ] {
        assert_eq!(
            eval(&metrics, expression),
            Ok(vec![values(expected)]),
            "{expression}"
        );
    }
    assert_eq!(
        eval(&metrics, "METRICS(\"m1\") * 2"),
        Ok(vec![values("60 40 0 0")])
    );
    assert_eq!(
        eval(&metrics, "[m1, m2] / 10"),
        Ok(vec![values("3 2 0 0"), values("2 - 2 -")])
    );
}

#[test]
fn errors_report_their_position() {
    let metrics = [values("1 2 3")];
    for (expression, expected) in [
        (
            "",
            "Error in expression 'e': expected a number, an id or a function (at character 1)",
        ),
        (
            "m1 +",
            "expected a number, an id or a function (at character 5)",
        ),
        (
            "m1 m1",
            "expected an operator or the end of the expression (at character 4)",
        ),
        ("(m1", "expected ) (at character 4)"),
        ("SUM([m1)", "expected , or ] (at character 8)"),
        ("SUMM(m1)", "unknown function SUMM (at character 1)"),
        ("m1 * RATE", "expected ( after RATE (at character 10)"),
        (
            "RATE(m1, m1)",
            "RATE takes 1 arguments, not 2 (at character 1)",
        ),
        ("m1 + 1.2.3", "invalid number (at character 6)"),
        ("METRICS(\"a)", "unterminated string (at character 9)"),
        (
            "SEARCH('{AWS/SQS}', 'Sum')",
            "SEARCH is not supported: specify each metric",
        ),
        (
            "1 + ANOMALY_DETECTION_BAND(m1)",
            "ANOMALY_DETECTION_BAND is not supported: use a static threshold (at character 5)",
        ),
        ("SELECT AVG(x) FROM y", "(SQL) queries are not supported"),
        ("m2 * 2", "unknown query m2"),
        ("e + 1", "the expression depends on itself"),
        ("SUM(m1)", "the result is a number, not a time series"),
        ("RATE(3)", "expected a time series, found a number"),
        (
            "[m1, m1] + [m1]",
            "lists of 2 and 1 time series cannot be combined",
        ),
        ("PERIOD(m1 + 1) * m1", "PERIOD takes the id of a metric"),
    ] {
        let error = eval(&metrics, expression).unwrap_err();
        assert!(error.contains(expected), "{expression}: {error}");
    }
    let long = format!("m1{}", " + 1".repeat(510));
    assert!(eval(&metrics, &long).is_ok());
    assert!(
        eval(&metrics, &format!("{long} + 1000"))
            .unwrap_err()
            .contains("exceeds 2048 characters")
    );
    let deep = |levels: usize| format!("{}m1{}", "(".repeat(levels), ")".repeat(levels));
    assert!(eval(&metrics, &deep(32)).is_ok());
    for deep in [
        deep(33),
        "-".repeat(2_000),
        "2^".repeat(1_000),
        "[".repeat(2_000),
        "ABS(".repeat(500),
    ] {
        let error = eval(&metrics, &deep).unwrap_err();
        assert!(error.contains("nested deeper"), "{error}");
    }
}

#[test]
fn expressions_over_the_work_limit_are_rejected() {
    let long: Periods = (0..100_000)
        .map(|minute| (minute * MINUTE_MS, Point::from_samples(1.0, 1.0)))
        .collect();
    let stat =
        json!({ "Metric": { "Namespace": "n", "MetricName": "m" }, "Period": 60, "Stat": "Sum" });
    let sum = format!("m1{}", " + m1".repeat(400));
    let documents = [
        json!({ "Id": "m1", "MetricStat": stat }),
        json!({ "Id": "e", "Expression": sum }),
    ];
    let queries: Vec<DataQuery> = documents
        .iter()
        .map(|query| parse(query).unwrap())
        .collect();
    let error = results(
        &queries,
        vec![vec![("None".to_owned(), long)]],
        0,
        100_000 * MINUTE_MS,
    )
    .unwrap_err();
    assert!(
        error.to_string().contains("data points in total"),
        "{error}"
    );
    // Lists of lists grow with each query.
    let mut documents = vec![json!({ "Id": "m0", "MetricStat": stat })];
    documents.extend(
        (1..40).map(
            |n| json!({ "Id": format!("m{n}"), "Expression": format!("[m{0}, m{0}]", n - 1) }),
        ),
    );
    let queries: Vec<DataQuery> = documents
        .iter()
        .map(|query| parse(query).unwrap())
        .collect();
    let error = results(&queries, Vec::new(), 0, MINUTE_MS).unwrap_err();
    assert!(
        error.to_string().contains("at most 500 time series"),
        "{error}"
    );
}

#[test]
fn labels_distinguish_the_results_of_one_request() {
    let query = |id: &str, stat: &str, period: u32, label: Option<&str>| {
        let metric = json!({ "Namespace": "n", "MetricName": "metric1", "Dimensions": [{ "Name": "Queue", "Value": "q" }] });
        let stat = json!({ "Metric": metric, "Period": period, "Stat": stat });
        parse(&json!({ "Id": id, "MetricStat": stat, "Label": label })).unwrap()
    };
    let labels = |queries: &[DataQuery]| {
        let found = queries
            .iter()
            .map(|_| vec![("None".to_owned(), periods(&values("1 2 6")))]);
        let results = results(queries, found.collect(), 0, MINUTE_MS).unwrap();
        results
            .into_iter()
            .map(|result| result.label)
            .collect::<Vec<_>>()
    };
    let (sum, least) = (query("a", "Sum", 60, None), query("b", "Minimum", 60, None));
    assert_eq!(labels(std::slice::from_ref(&sum)), ["metric1"]);
    assert_eq!(
        labels(&[sum.clone(), least]),
        ["metric1 Sum", "metric1 Minimum"]
    );
    assert_eq!(
        labels(&[sum.clone(), query("b", "Sum", 30, None)]),
        ["metric1 60", "metric1 30"]
    );
    assert_eq!(
        labels(&[sum, query("b", "Minimum", 30, None)]),
        ["metric1 Sum 60", "metric1 Minimum 30"]
    );
    let label =
        "${PROP('Dim.Queue')} ${PROP('Stat')}: ${LABEL} ${MAX} ${AVG} ${LAST} ${message} ${";
    assert_eq!(
        labels(&[query("a", "Sum", 60, Some(label))]),
        ["q Sum: metric1 6 3 6 ${message} ${"]
    );
}

/// Generates syntactically valid expressions.
fn any_expression() -> impl Strategy<Value = String> {
    let leaf = prop_oneof![
        Just("m1".to_owned()),
        Just("m2".to_owned()),
        Just("METRICS()".to_owned()),
        (0..100_u32).prop_map(|number| number.to_string()),
    ];
    leaf.prop_recursive(5, 40, 3, |inner| {
        let function = prop::sample::select(vec![
            "ABS",
            "AVG",
            "CEIL",
            "DATAPOINT_COUNT",
            "DIFF",
            "FLOOR",
            "MAX",
            "METRIC_COUNT",
            "MIN",
            "PERIOD",
            "RATE",
            "SUM",
            "TIME_SERIES",
        ]);
        let operator = prop::sample::select(vec![
            "+", "-", "*", "/", "^", "<", ">", "<=", ">=", "==", "!=", "AND", "||",
        ]);
        prop_oneof![
            (inner.clone(), operator, inner.clone())
                .prop_map(|(a, operator, b)| format!("({a} {operator} {b})")),
            (function, inner.clone()).prop_map(|(function, of)| format!("{function}({of})")),
            (inner.clone(), inner.clone(), inner.clone())
                .prop_map(|(a, b, c)| format!("IF({a}, {b}, {c})")),
            (
                inner.clone(),
                prop::sample::select(vec!["0", "REPEAT", "LINEAR", "m1"])
            )
                .prop_map(|(of, filler)| format!("FILL({of}, {filler})")),
            (inner.clone(), inner.clone()).prop_map(|(a, b)| format!("[{a}, {b}]")),
            inner.prop_map(|of| format!("-{of}")),
        ]
    })
}

fn runner(seed: u8) -> TestRunner {
    let config = Config {
        cases: 2_000,
        failure_persistence: None,
        ..Config::default()
    };
    TestRunner::new_with_rng(
        config,
        TestRng::from_seed(RngAlgorithm::ChaCha, &[seed; 32]),
    )
}

#[test]
fn valid_expressions_parse_and_yield_finite_points() {
    let value = prop::option::of(-1e9..1e9_f64);
    let series = prop::collection::vec(value, MINUTES as usize);
    let input = (any_expression(), series.clone(), series);
    let outcome = runner(21).run(&input, |(expression, m1, m2)| {
        let metrics = [m1, m2];
        let first = eval(&metrics, &expression);
        prop_assert!(
            !first
                .as_ref()
                .is_err_and(|error| error.contains("at character")),
            "{:?}",
            first
        );
        prop_assert_eq!(&first, &eval(&metrics, &format!(" ( {expression} ) ")));
        for value in first.into_iter().flatten().flatten().flatten() {
            prop_assert!(value.is_finite());
        }
        Ok(())
    });
    outcome.unwrap();
}

#[test]
fn error_positions_are_within_the_input() {
    let outcome = runner(22).run(&"[-a-zA-Z0-9_+*/^()\\[\\],.<>=!&|\"' é]{0,60}", |text| {
        if let Err(error) = Expression::parse(&text) {
            prop_assert!(
                (1..=text.chars().count() + 1).contains(&error.at),
                "{}",
                error
            );
        }
        Ok(())
    });
    outcome.unwrap();
}

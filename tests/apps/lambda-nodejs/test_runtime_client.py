"""Levada's runtime client for Node.js gives the same outcomes as AWS's."""

from pathlib import Path

from support.runtime_clients import both_clients

EXPRESSIONS = """
Promise.resolve()
Promise.resolve([Buffer.from("hi"), new Date(0), NaN, undefined, new Map(), "é", 1e21])
Promise.resolve({ toJSON: () => 1 })
Promise.reject(new RangeError("x"))
Promise.reject("text")
Promise.reject({ code: 1 })
Promise.reject(Object.assign(new Error("x"), { name: "Custom", code: 1 }))
null.member
"a result that is not a promise"
[context.functionVersion, context.memoryLimitInMB]
process.env._X_AMZN_TRACE_ID.startsWith("Root=1-")
"""


def test_outcomes_are_equal(tmp_path):
    files = {"app.js": "exports.handler = (event, context) => eval(event)"}
    with both_clients(tmp_path, files, "nodejs26.x", [Path(__file__).parent / "node_modules/.bin/aws-lambda-ric"]) as outcomes:
        assert outcomes("Promise.resolve(1)") == (1, 1)
        results = {expression: outcomes(expression) for expression in EXPRESSIONS.strip().splitlines()}
        assert {expression: pair for expression, pair in results.items() if pair[0] != pair[1]} == {}

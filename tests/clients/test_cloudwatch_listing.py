"""ListMetrics merges stored series with those that every queue has, one page at a time."""

from support.aws import client, eventually

ACCOUNT, QUEUES, CUSTOM = "121212121212", 100, 700


def test_pages_have_each_matching_metric_once(endpoint):
    sqs, cloudwatch = (client(service, endpoint, ACCOUNT) for service in ("sqs", "cloudwatch"))
    for number in range(QUEUES):
        sqs.create_queue(QueueName=f"q{number}")
    for unit in ("Count", "Bytes"):
        dimensions = [[{"Name": "QueueName", "Value": f"q{number}"}] for number in range(CUSTOM)]
        data = [{"MetricName": "m", "Dimensions": pairs, "Value": 1, "Unit": unit} for pairs in dimensions]
        cloudwatch.put_metric_data(Namespace="app", MetricData=data)

    def count(**filters):
        pages = list(cloudwatch.get_paginator("list_metrics").paginate(**filters))
        assert all(len(page["Metrics"]) == 500 for page in pages[:-1])
        keys = [(m["Namespace"], m["MetricName"], m["Dimensions"][0]["Value"]) for page in pages for m in page["Metrics"]]
        assert keys == sorted(set(keys))
        return len(keys)

    eventually(lambda: count() == 6 * QUEUES + CUSTOM)
    assert count(Namespace="app") == count(MetricName="m") == CUSTOM
    assert count(Namespace="AWS/SQS", MetricName="NumberOfMessagesSent") == QUEUES
    assert count(Dimensions=[{"Name": "QueueName", "Value": "q7"}]) == 7
    assert count(Dimensions=[{"Name": "Other"}]) == count(OwningAccount="343434343434") == 0

"""Tracks 100 trucks on five shards. The truck's ID is the partition key, so one consumer reads all of its positions in order."""

import json
from concurrent.futures import ThreadPoolExecutor

from local_node import client, unique

TRUCKS, SHARDS, POSITIONS = 100, 5, 10

kinesis, stream = client("kinesis"), unique("truck-positions")
kinesis.create_stream(StreamName=stream, ShardCount=SHARDS)
kinesis.get_waiter("stream_exists").wait(StreamName=stream, WaiterConfig={"Delay": 1, "MaxAttempts": 60})

for km in range(POSITIONS):
    records = [{"PartitionKey": f"truck-{truck}", "Data": json.dumps({"km": km})} for truck in range(TRUCKS)]
    # To preserve the order, retry failed records before sending the next positions.
    while records:
        results = kinesis.put_records(StreamName=stream, Records=records)["Records"]
        records = [record for record, result in zip(records, results, strict=True) if "ErrorCode" in result]


def consume(shard: str) -> dict[str, list[int]]:
    """Reads a shard to its current end, and returns the route of each truck."""
    routes: dict[str, list[int]] = {}
    iterator = kinesis.get_shard_iterator(StreamName=stream, ShardId=shard, ShardIteratorType="TRIM_HORIZON")["ShardIterator"]
    while True:
        page = kinesis.get_records(ShardIterator=iterator)
        if not page["Records"] and page["MillisBehindLatest"] == 0:
            return routes
        for record in page["Records"]:
            routes.setdefault(record["PartitionKey"], []).append(json.loads(record["Data"])["km"])
        iterator = page["NextShardIterator"]


shards = [shard["ShardId"] for shard in kinesis.list_shards(StreamName=stream)["Shards"]]
ordered = 0
with ThreadPoolExecutor(SHARDS) as consumers:
    for shard, routes in zip(shards, consumers.map(consume, shards), strict=True):
        print(f"{shard}: {len(routes)} trucks")
        ordered += sum(route == list(range(POSITIONS)) for route in routes.values())
print(f"{ordered} of {TRUCKS} routes are complete and in order")

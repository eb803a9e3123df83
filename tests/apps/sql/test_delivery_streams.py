"""A query that joins a delivery stream with reference data in a built-in bucket."""

import json

from page import blocks
from support.aws import client
from support.guarded import ROLE
from support.programs import eventually

SCRIPT = """
CREATE TABLE loads (truck STRING, capacity INT, price DECIMAL(6, 2), twice AS capacity * 2)
WITH ('connector' = 'filesystem', 'path' = 'loads.csv', 'format' = 'csv');
CREATE TABLE depots (truck STRING, depot STRING)
WITH ('connector' = 'filesystem', 'path' = 's3://fleet/depots/', 'format' = 'json');
CREATE VIEW fleet AS SELECT d.*, twice, price, depot
FROM 's3://fleet/drivers.csv' AS d JOIN loads AS l ON d.truck = l.truck JOIN depots AS p ON d.truck = p.truck;
SELECT lat, f.* FROM (%s) AS a JOIN fleet AS f ON a.truck = f.truck;
"""


def test_a_query_and_the_destination_both_receive_every_record(sql, node, environment, flink, tmp_path):
    # Flink's S3 plugin does not run on a current Java. scripts/setup downloads this one.
    environment["JAVA_HOME"] = str(flink.parents[2] / "tools/java17/env/lib/jvm")
    environment["AWS_EC2_METADATA_DISABLED"] = "true"
    firehose, s3 = client("firehose", node.endpoint), client("s3", node.endpoint)
    s3.create_bucket(Bucket="fleet")
    s3.put_object(Bucket="fleet", Key="drivers.csv", Body="Truck;driver;since;active;age\r\nt1;José;15.01.2024;TRUE;\r\n".encode("cp1252"))
    s3.put_object(Bucket="fleet", Key="depots/1.json", Body=b'{"truck": "t1", "depot": "north"}\n')
    (tmp_path / "loads.csv").write_text("Price;Capacity;Truck\n9,99;1.200;t1\n")
    hints = {"SizeInMBs": 1, "IntervalInSeconds": 0}
    destination = {"RoleARN": ROLE, "BucketARN": "arn:aws:s3:::fleet", "Prefix": "out/", "BufferingHints": hints}
    firehose.create_delivery_stream(DeliveryStreamName="truck-archive", ExtendedS3DestinationConfiguration=destination)

    def put(*latitudes):
        data = "".join(json.dumps({"truck": "t1", "lat": lat, "lon": 8}) + "\n" for lat in latitudes)
        firehose.put_record(DeliveryStreamName="truck-archive", Record={"Data": data})

    def delivered():
        items = s3.list_objects_v2(Bucket="fleet", Prefix="out/").get("Contents", [])
        bodies = (s3.get_object(Bucket="fleet", Key=item["Key"])["Body"].read() for item in items)
        return sorted(json.loads(line)["lat"] for body in bodies for line in body.splitlines())

    put(1)
    put(2, 3)
    eventually(lambda: delivered() == [1, 2, 3])
    (select,) = blocks("sql", "Read a delivery stream")
    query = sql("-e", SCRIPT % select.strip(";\n"))
    query.shows('{"lat":3,')
    put(4)
    query.shows('{"lat":4,')
    eventually(lambda: delivered() == [1, 2, 3, 4])
    rows = sorted((json.loads(line) for line in query.log().splitlines() if line.startswith("{")), key=lambda row: row["lat"])
    truck = {"truck": "t1", "driver": "José", "since": "2024-01-15", "active": True, "age": "", "twice": 2400, "price": 9.99, "depot": "north"}
    assert rows == [truck | {"lat": lat} for lat in (1, 2, 3, 4)]
    firehose.delete_delivery_stream(DeliveryStreamName="truck-archive")
    query.shows("does not exist")

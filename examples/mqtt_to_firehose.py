"""Forwards sensor readings from an MQTT broker to a delivery stream, like an AWS IoT rule. Start `mosquitto` first."""

import json
import os
import sys
import threading
from typing import Any

import paho.mqtt.client as mqtt  # type: ignore
from local_node import ROLE, client, print_objects, unique

HOST, PORT = "127.0.0.1", int(os.environ.get("MQTT_PORT", "1883"))

firehose, name = client("firehose"), unique("telemetry")
client("s3").create_bucket(Bucket=name)
firehose.create_delivery_stream(
    DeliveryStreamName=name,
    ExtendedS3DestinationConfiguration={
        "RoleARN": ROLE,
        "BucketARN": f"arn:aws:s3:::{name}",
        "BufferingHints": {"SizeInMBs": 1, "IntervalInSeconds": 1},
    },
)


def forward(bridge: Any, _: object, message: Any) -> None:
    record = {"topic": message.topic, "payload": message.payload.decode(errors="backslashreplace")}
    firehose.put_record(DeliveryStreamName=name, Record={"Data": json.dumps(record) + "\n"})
    # Acknowledge only after Levada has stored the record. If the bridge crashes, the MQTT broker redelivers the message.
    bridge.ack(message.mid, message.qos)


# With a persistent session, the MQTT broker queues messages while the bridge is disconnected.
bridge = mqtt.Client(mqtt.CallbackAPIVersion.VERSION2, client_id="firehose-bridge", clean_session=False, manual_ack=True)
subscribed = threading.Event()
bridge.on_connect = lambda *_: bridge.subscribe("sensors/+/temperature", qos=1)
bridge.on_subscribe = lambda *_: subscribed.set()
bridge.on_message = forward
try:
    bridge.connect(HOST, PORT)
except OSError as error:
    sys.exit(f"failed to connect to {HOST}:{PORT}: {error}; start an MQTT broker with `mosquitto -p {PORT}`")
bridge.loop_start()
subscribed.wait()

readings = {"cellar": 12.5, "kitchen": 21.0, "roof": -3.5}
sensors = mqtt.Client(mqtt.CallbackAPIVersion.VERSION2, client_id="sensors")
sensors.connect(HOST, PORT)
sensors.loop_start()
for device, celsius in readings.items():
    sensors.publish(f"sensors/{device}/temperature", celsius, qos=1).wait_for_publish()
sensors.disconnect()
sensors.loop_stop()

print_objects(name, line_count=len(readings))
bridge.disconnect()
bridge.loop_stop()

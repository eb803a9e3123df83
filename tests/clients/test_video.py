"""Video streams as boto3 and a camera see them."""

import itertools
import os
import re
import subprocess
import sys
import time
import uuid
from pathlib import Path

import pytest
from support.aws import refused
from support.video import (
    CLUSTER,
    SIMPLE_BLOCK,
    TIMECODE,
    UNKNOWN_SIZE,
    Camera,
    clients,
    cluster,
    element,
    fragments,
    header,
    record,
    watch,
)

INVALID, MISSING = "InvalidArgumentException", "ResourceNotFoundException"
NUMBER, TOKEN = (
    "AWS_KINESISVIDEO_FRAGMENT_NUMBER",
    "AWS_KINESISVIDEO_CONTINUATION_TOKEN",
)


# A fragment whose first frame has more bytes than a fragment may have.
HUGE = CLUSTER.to_bytes(4, "big") + UNKNOWN_SIZE + element(TIMECODE, b"\0")
HUGE += SIMPLE_BLOCK.to_bytes(1, "big") + (60_000_000 | 1 << 56).to_bytes(8, "big") + b"\x81\0\0\x80" + b"a" * 9


@pytest.fixture
def video(endpoint):
    """boto3's clients."""
    return clients(endpoint)


@pytest.fixture
def stream(video):
    """The name of a stream that keeps fragments for a day."""
    name = f"cam-{uuid.uuid4().hex}"
    video[0].create_stream(StreamName=name, DataRetentionInHours=24, MediaType="video/h264")
    yield name
    info = video[0].describe_stream(StreamName=name)["StreamInfo"]
    video[0].delete_stream(StreamARN=info["StreamARN"])


def test_a_stream_from_its_first_day_to_its_last(video):
    streams, _, _ = video
    name = f"s-{uuid.uuid4().hex}"
    arn = streams.create_stream(StreamName=name, DeviceName="door", Tags={"floor": "1"})["StreamARN"]
    with refused("ResourceInUseException", f"The stream {name} already exists."):
        streams.create_stream(StreamName=name)
    info = streams.describe_stream(StreamARN=arn)["StreamInfo"]
    assert (info["StreamName"], info["Status"], info["DeviceName"]) == (
        name,
        "ACTIVE",
        "door",
    )
    assert (info["DataRetentionInHours"], info["KmsKeyId"]) == (
        0,
        "alias/aws/kinesisvideo",
    )

    change = {
        "StreamName": name,
        "DataRetentionChangeInHours": 48,
        "Operation": "INCREASE_DATA_RETENTION",
    }
    streams.update_data_retention(CurrentVersion=info["Version"], **change)
    with refused("VersionMismatchException"):
        streams.update_data_retention(CurrentVersion=info["Version"], **change)
    version = streams.describe_stream(StreamName=name)["StreamInfo"]["Version"]
    streams.update_stream(StreamName=name, CurrentVersion=version, MediaType="video/h265,audio/aac")
    info = streams.describe_stream(StreamName=name)["StreamInfo"]
    assert (info["DataRetentionInHours"], info["MediaType"], info["DeviceName"]) == (
        48,
        "video/h265,audio/aac",
        "door",
    )

    streams.tag_stream(StreamName=name, Tags={"a": "1", "b": "2"})
    streams.tag_resource(ResourceARN=arn, Tags=[{"Key": "c", "Value": "3"}])
    streams.untag_stream(StreamARN=arn, TagKeyList=["a"])
    streams.untag_resource(ResourceARN=arn, TagKeyList=["floor"])
    tags = {"b": "2", "c": "3"}
    assert streams.list_tags_for_stream(StreamName=name)["Tags"] == tags
    assert streams.list_tags_for_resource(ResourceARN=arn)["Tags"] == tags

    found = []
    condition = {"ComparisonOperator": "BEGINS_WITH", "ComparisonValue": name[:8]}
    for page in streams.get_paginator("list_streams").paginate(StreamNameCondition=condition, MaxResults=1):
        found += [one["StreamName"] for one in page["StreamInfoList"]]
    assert name in found
    endpoint = streams.get_data_endpoint(StreamName=name, APIName="PUT_MEDIA")["DataEndpoint"]
    assert endpoint == streams.meta.endpoint_url

    streams.delete_stream(StreamARN=arn)
    with refused(MISSING, "The requested stream is not found or not active.", 404):
        streams.describe_stream(StreamName=name)


def test_what_violates_the_model_is_said_in_the_words_of_aws(video):
    streams, media, archive = video
    with refused(INVALID, "One of StreamName or StreamARN must be provided, but not both."):
        streams.describe_stream()
    with refused(
        "ValidationException",
        "Value at 'streamName' failed to satisfy constraint: Member must satisfy",
    ):
        streams.create_stream(StreamName="two words")
    with refused(MISSING, status=404):
        media.get_media(StreamName="nobody", StartSelector={"StartSelectorType": "NOW"})
    with refused("UnsupportedOperationException", "WebRTC"):
        streams.create_signaling_channel(ChannelName="a")
    with refused("UnsupportedOperationException", "HLS"):
        archive.get_dash_streaming_session_url(StreamName="a")


def test_each_fragment_is_acknowledged_while_the_next_one_comes(endpoint, video, stream):
    start = time.time() - 5
    camera = Camera(endpoint, stream, start=f"{start:.3f}")
    camera.send(header() + cluster(0, b"key", b"delta")[:-3])
    first = camera.until("BUFFERING")
    assert first["FragmentTimecode"] == 0
    camera.send(cluster(0, b"key", b"delta")[-3:] + cluster(80, b"second"))
    assert camera.until("RECEIVED")["FragmentNumber"] == first["FragmentNumber"]
    assert camera.until("PERSISTED")["FragmentNumber"] == first["FragmentNumber"]
    assert [ack["EventType"] for ack in camera.end()] == [
        "BUFFERING",
        "RECEIVED",
        "PERSISTED",
    ]
    assert camera.status == 200

    found = watch(video[1], stream, 2, StartSelectorType="EARLIEST")
    assert [(one.timecode_ms, one.frames) for one in found] == [
        (0, [b"key", b"delta"]),
        (80, [b"second"]),
    ]
    assert found[0].tags[NUMBER] == found[0].tags[TOKEN] == first["FragmentNumber"]
    assert abs(float(found[0].tags["AWS_KINESISVIDEO_PRODUCER_TIMESTAMP"]) - start) < 0.01


def test_media_is_found_by_number_and_by_time(endpoint, video, stream):
    _, media, archive = video
    start = 1_790_000_000
    camera = Camera(endpoint, stream, start=f"{start}")
    camera.send(header())
    for second in range(8):
        camera.send(cluster(second * 1_000, *[b"%d" % second] * 25))
    acks = camera.end()
    numbers = [ack["FragmentNumber"] for ack in acks if ack["EventType"] == "PERSISTED"]
    assert len(numbers) == 8 and numbers == sorted(numbers, key=int)

    for selector in (
        {"StartSelectorType": "FRAGMENT_NUMBER", "AfterFragmentNumber": numbers[4]},
        {"StartSelectorType": "CONTINUATION_TOKEN", "ContinuationToken": numbers[4]},
        {"StartSelectorType": "PRODUCER_TIMESTAMP", "StartTimestamp": start + 5.4},
    ):
        found = watch(media, stream, 2, **selector)
        assert [one.tags[NUMBER] for one in found] == numbers[5:7], selector

    span = {"StartTimestamp": start + 2, "EndTimestamp": start + 5}
    selector = {"FragmentSelectorType": "PRODUCER_TIMESTAMP", "TimestampRange": span}
    pages = archive.get_paginator("list_fragments").paginate(
        StreamName=stream, FragmentSelector=selector, PaginationConfig={"PageSize": 3}
    )
    listed = list(itertools.chain.from_iterable(page["Fragments"] for page in pages))
    assert [one["FragmentNumber"] for one in listed] == numbers[2:6]
    assert {one["FragmentLengthInMilliseconds"] for one in listed} == {1_000}
    assert listed[0]["ProducerTimestamp"].timestamp() == start + 2

    wanted = [numbers[6], numbers[1]]
    payload = archive.get_media_for_fragment_list(StreamName=stream, Fragments=wanted)["Payload"].read()
    assert [one.tags[NUMBER] for one in fragments(payload)] == wanted


def test_a_reader_gets_each_fragment_as_soon_as_it_is_kept(endpoint, video, stream):
    payload = video[1].get_media(StreamName=stream, StartSelector={"StartSelectorType": "NOW"})["Payload"]
    camera = Camera(endpoint, stream)
    camera.send(header())
    for place in range(3):
        frame = b"frame %d" % place
        camera.send(cluster(place * 40, frame))
        data = b""
        while frame not in data:
            data += payload.read(1)
    payload.close()
    assert camera.end()[-1]["EventType"] == "PERSISTED"


@pytest.mark.parametrize(
    ("sent", "error"),
    [
        (b"no Matroska at all, but text", 4006),
        (
            header() + cluster(1_000, b"a") + cluster(0, b"b") + cluster(2_000, b"c"),
            4004,
        ),
        (header() + cluster(0, *[b"a"] * 2, every_ms=12_000), 4002),
        (header() + cluster(0, b"a", track=2), 4010),
        (header() + HUGE + bytes(51_000_000), 4001),
    ],
)
def test_what_is_wrong_with_media_is_told_by_number_and_the_stream_goes_on(endpoint, video, stream, sent, error):
    camera = Camera(endpoint, stream)
    camera.send(sent)
    assert camera.until("ERROR")["ErrorId"] == error
    camera.close()
    acks = record(endpoint, stream, [cluster(0, b"good")])
    assert acks[-1]["EventType"] == "PERSISTED"


@pytest.mark.parametrize("options", [["--http2-prior-knowledge"], ["-H", "Expect: 100-continue"]])
def test_it_comes_by_http2_too_and_from_clients_that_ask_first(endpoint, stream, options):
    media = header() + cluster(0, b"a" * 2_000_000) + cluster(40, b"b")
    command = [
        "curl",
        "-sS",
        *options,
        "-X",
        "POST",
        "-T",
        "-",
        "-H",
        f"x-amzn-stream-name: {stream}",
        f"{endpoint}/putMedia",
    ]
    said = subprocess.run(command, input=media, capture_output=True, check=True, timeout=60).stdout
    assert said.count(b"PERSISTED") == 2, said


def test_a_clock_that_nobody_has_set_is_refused(endpoint, stream):
    for start in ("0", f"{time.time() + 400 * 86_400}"):
        assert record(endpoint, stream, [cluster(0, b"a")], start=start)[-1]["ErrorId"] == 4007


def test_a_producer_that_comes_back_goes_on_with_its_timecodes(endpoint, video, stream):
    """As Amazon's does: it names the time at which it came back."""
    start = time.time() - 60
    record(endpoint, stream, [cluster(at, b"a" * 9) for at in (0, 20_000)], start=f"{start:.3f}")
    record(endpoint, stream, [cluster(at, b"a" * 9) for at in (40_000, 59_000)])
    found = video[2].list_fragments(StreamName=stream)["Fragments"]
    times = [fragment["ProducerTimestamp"].timestamp() - start for fragment in found]
    assert [round(at) for at in times] == [0, 20, 40, 59]


def test_a_stream_that_keeps_nothing_says_nothing_of_keeping(endpoint, video):
    name = f"live-{uuid.uuid4().hex}"
    arn = video[0].create_stream(StreamName=name)["StreamARN"]
    acks = record(endpoint, name, [cluster(0, b"a")])
    assert [ack["EventType"] for ack in acks] == ["BUFFERING", "RECEIVED"]
    assert len(watch(video[1], name, 1, StartSelectorType="EARLIEST")) == 1
    video[0].delete_stream(StreamARN=arn)


def test_a_camera_that_comes_back_takes_over_from_its_old_connection(endpoint, stream):
    lost = Camera(endpoint, stream)
    lost.send(header() + cluster(0, b"half" * 10)[:-20])
    lost.until("BUFFERING")
    assert record(endpoint, stream, [cluster(0, b"whole")])[-1]["EventType"] == "PERSISTED"
    assert list(lost.rest()) == []


def test_the_commands_of_the_page_run(endpoint, video):
    page = (Path(__file__).resolve().parents[2] / "docs/services/video.md").read_text()
    blocks = re.findall(r"^```sh\n(.*?)^```$", page, re.MULTILINE | re.DOTALL)
    (block,) = (block for block in blocks if "create-stream" in block)
    path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    keys = {
        "AWS_ACCESS_KEY_ID": "any",
        "AWS_SECRET_ACCESS_KEY": "any",
        "AWS_DEFAULT_REGION": "us-east-1",
    }
    commands = ["bash", "-ec", block.replace("http://127.0.0.1:4566", endpoint)]
    done = subprocess.run(
        commands,
        check=False,
        env={**os.environ, "PATH": path, **keys},
        capture_output=True,
        text=True,
        timeout=120,
    )
    assert done.returncode == 0, done.stderr
    kept = re.findall(
        r'"FragmentNumber":"(\d+)"[^\n]*"PERSISTED"|"PERSISTED"[^\n]*"FragmentNumber":"(\d+)"',
        done.stdout,
    )
    assert len(kept) >= 2, done.stdout
    listed = re.findall(r'"FragmentNumber": "(\d+)"', done.stdout)
    assert listed == [number or other for number, other in kept]
    # Whatever plays Matroska plays it.
    payload = video[2].get_media_for_fragment_list(StreamName="door", Fragments=listed)["Payload"].read()
    probe = [
        "ffprobe",
        "-v",
        "error",
        "-count_frames",
        "-show_entries",
        "stream=nb_read_frames",
        "-of",
        "csv=p=0",
        "-",
    ]
    frames = subprocess.run(probe, input=payload, capture_output=True, check=True).stdout
    assert int(frames) == 150

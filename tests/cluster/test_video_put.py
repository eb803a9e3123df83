"""`levada video put`: cameras and files go on when a node dies."""

import contextlib
import subprocess
import time
from collections.abc import Callable, Iterator
from itertools import pairwise
from pathlib import Path
from typing import Any

import pytest
from botocore.exceptions import ClientError
from support.aws import client
from support.nodes import Cluster, binary
from support.rtsp import Camera

SECONDS = 9


def fragments(endpoint: str, stream: str) -> list[Any]:
    """What the stream keeps, by the camera's clock."""
    archive = client("kinesis-video-archived-media", endpoint)
    listed = archive.get_paginator("list_fragments").paginate(StreamName=stream)
    found = [fragment for page in listed for fragment in page["Fragments"]]
    return sorted(found, key=lambda fragment: fragment["ProducerTimestamp"])


def wait_for(endpoint: str, stream: str, count: int) -> None:
    """Until so many fragments are there."""
    until = time.monotonic() + 40
    while True:
        try:
            if len(fragments(endpoint, stream)) >= count:
                return
        except ClientError as error:
            assert error.response["Error"]["Code"] == "ResourceNotFoundException"
        assert time.monotonic() < until
        time.sleep(0.2)


@pytest.fixture
def recording(tmp_path: Path) -> Path:
    """Fragments of a second."""
    file = tmp_path / "yard.mkv"
    picture = ["-f", "lavfi", "-i", f"testsrc=size=320x180:rate=25:duration={SECONDS}"]
    encoder = ["-c:v", "libx264", "-preset", "ultrafast", "-pix_fmt", "yuv420p", "-g", "25"]
    subprocess.run(["ffmpeg", "-v", "error", *picture, *encoder, str(file)], check=True)
    return file


@pytest.fixture
def started() -> Iterator[Callable[[list[str]], subprocess.Popen[str]]]:
    """Starts commands. None outlives the test."""
    with contextlib.ExitStack() as stack:

        def start(command: list[str]) -> subprocess.Popen[str]:
            process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
            stack.callback(process.kill)
            return process

        yield start


def test_every_second_is_there_though_the_node_dies(recording: Path, started: Any) -> None:
    with Cluster(3, partitions=6) as cluster:
        first, second, _ = cluster.nodes
        nodes = ["--endpoint", first.endpoint, "--endpoint", second.endpoint]
        command = [binary(), "video", "put", str(recording), "--stream", "yard", "--live", *nodes]
        sender = started(command)
        wait_for(second.endpoint, "yard", 3)
        first.kill()
        said, _ = sender.communicate(timeout=60)
        assert sender.returncode == 0, said
        assert f"resumed sending to {second.endpoint}" in said
        begun = sorted({fragment["ProducerTimestamp"] for fragment in fragments(second.endpoint, "yard")})
        steps = [round((later - earlier).total_seconds(), 1) for earlier, later in pairwise(begun)]
        assert steps == [1.0] * (SECONDS - 1)
        # What was sent twice is there once in a clip.
        span = {"StartTimestamp": begun[0], "EndTimestamp": begun[-1]}
        selector = {"FragmentSelectorType": "PRODUCER_TIMESTAMP", "TimestampRange": span}
        archive = client("kinesis-video-archived-media", second.endpoint)
        clip = recording.with_name("clip.mp4")
        clip.write_bytes(archive.get_clip(StreamName="yard", ClipFragmentSelector=selector)["Payload"].read())
        probe = ["ffprobe", "-v", "error", "-count_frames", "-show_entries", "stream=nb_read_frames", "-of", "csv=p=0"]
        assert int(subprocess.check_output([*probe, str(clip)])) == SECONDS * 25


def test_a_camera_that_speaks_rtsp(started: Any) -> None:
    with Cluster(1) as cluster, Camera() as camera:
        endpoint = cluster.nodes[0].endpoint
        command = [binary(), "video", "put", camera.address, "--stream", "front-door", "--endpoint", endpoint]
        sender = started(command)
        wait_for(endpoint, "front-door", 3)
        listed = subprocess.check_output([binary(), "video", "list", "--endpoint", endpoint], text=True)
        assert "front-door" in listed
        sender.terminate()
        said, _ = sender.communicate(timeout=10)
        assert "secret" not in said

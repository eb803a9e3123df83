"""Video from a file into a browser: by hls.js, as people's own pages play it, and by the console.

The picture of docs/services/video.md is made here: LEVADA_PICTURES=docs/images pytest tests/console/test_video.py
"""

import datetime
import os
import re
import shlex
import subprocess
import sys
import time
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from support.aws import client
from support.browser import npm_script
from support.nodes import Node, binary

HLS = "hls.js@1.7.5"
SECONDS = 12
# From the camera to the picture, on a machine that is busy with other tests.
LATE_MS_MAX = 10_000
# A page of somebody else's, with hls.js in it.
PLAY = """url => {
  const video = document.querySelector("video");
  window.wrong = [];
  const hls = window.hls = new Hls({ liveSyncDurationCount: 2 });
  hls.on(Hls.Events.ERROR, (_, error) => { if (error.fatal) window.wrong.push(error.details); });
  hls.loadSource(url);
  hls.attachMedia(video);
  return video.play();
}"""


@pytest.fixture(scope="module")
def recording(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A clock that ticks, with a tone."""
    file = tmp_path_factory.mktemp("video") / "yard.mp4"
    picture = ["-f", "lavfi", "-i", f"testsrc=size=320x180:rate=25:duration={SECONDS}"]
    sound = ["-f", "lavfi", "-i", f"sine=frequency=440:duration={SECONDS}", "-c:a", "aac"]
    encoder = ["-c:v", "libx264", "-preset", "ultrafast", "-pix_fmt", "yuv420p", "-g", "25"]
    subprocess.run(["ffmpeg", "-v", "error", *picture, *sound, *encoder, str(file)], check=True)
    return file


def put(node: Node, file: Path, stream: str, *options: str) -> subprocess.Popen[bytes]:
    """Sends a file."""
    command = [binary(), "video", "put", str(file), "--stream", stream, "--endpoint", node.endpoint, *options]
    return subprocess.Popen(command)


@pytest.fixture
def page(browser: Any) -> Iterator[Any]:
    """A page that is none of ours."""
    context = browser.new_context()
    page = context.new_page()
    page.set_content("<video muted></video>")
    page.evaluate(npm_script(HLS, "dist/hls.min.js"))
    yield page
    assert page.evaluate("window.wrong") == []
    context.close()


def archive(node: Node) -> Any:
    """boto3's client of what is archived."""
    return client("kinesis-video-archived-media", node.endpoint)


def test_a_file_is_played_to_its_end(node: Node, page: Any, recording: Path) -> None:
    assert put(node, recording, "yard").wait(timeout=60) == 0
    now = datetime.datetime.now(datetime.UTC)
    span = {"StartTimestamp": now - datetime.timedelta(minutes=5), "EndTimestamp": now}
    selector = {"FragmentSelectorType": "PRODUCER_TIMESTAMP", "TimestampRange": span}
    url = archive(node).get_hls_streaming_session_url(
        StreamName="yard", PlaybackMode="ON_DEMAND", HLSFragmentSelector=selector
    )["HLSStreamingSessionURL"]
    page.evaluate(PLAY, url)
    page.wait_for_function("document.querySelector('video').currentTime > 1")
    assert abs(page.evaluate("document.querySelector('video').duration") - SECONDS) < 0.2
    page.evaluate("document.querySelector('video').currentTime = 10")
    page.wait_for_function("document.querySelector('video').ended", timeout=15_000)


@pytest.mark.slow
def test_a_camera_is_seen_a_few_seconds_late(node: Node, page: Any, recording: Path) -> None:
    stream = "door"
    camera = put(node, recording, stream, "--live")
    try:
        fragments = archive(node)
        until = time.monotonic() + 20
        while True:
            try:
                url = fragments.get_hls_streaming_session_url(
                    StreamName=stream,
                    MaxMediaPlaylistFragmentResults=3,
                    DisplayFragmentTimestamp="ALWAYS",
                    HLSFragmentSelector={"FragmentSelectorType": "PRODUCER_TIMESTAMP"},
                )["HLSStreamingSessionURL"]
                break
            except fragments.exceptions.ResourceNotFoundException:
                assert time.monotonic() < until
                time.sleep(0.1)
        page.evaluate(PLAY, url)
        page.wait_for_function("document.querySelector('video').currentTime > 6", timeout=20_000)
        late_ms = page.evaluate("Date.now() - window.hls.playingDate.getTime()")
        assert 0 < late_ms < LATE_MS_MAX, late_ms
    finally:
        camera.terminate()
        camera.wait(timeout=10)


def test_three_commands_from_a_file_to_a_picture(node: Node, visit: Any, recording: Path, tmp_path: Path) -> None:
    text = (Path(__file__).resolve().parents[2] / "docs/services/video.md").read_text()
    block = re.findall(r"^```sh\n(.*?)^```$", text, re.MULTILINE | re.DOTALL)[0]
    serve, send, look = (shlex.split(line, comments=True) for line in block.splitlines())
    assert (serve, send[:3], look[0]) == (["levada", "serve"], ["levada", "video", "put"], "chromium")
    address = look[1].replace("http://127.0.0.1:4566", node.endpoint)
    subprocess.run(
        [binary(), *send[1:]],
        cwd=recording.parent,
        env=os.environ | {"AWS_ENDPOINT_URL": node.endpoint},
        check=True,
        timeout=60,
    )
    (program,) = re.findall(r"^```python\n(.*?)^```$", text, re.MULTILINE | re.DOTALL)
    program = program.replace("http://127.0.0.1:4566", node.endpoint)
    url = subprocess.check_output([sys.executable, "-c", program], text=True).strip()
    with urllib.request.urlopen(url) as answer:
        assert answer.read().startswith(b"#EXTM3U")
    visitor = visit(node, size=(1120, 1060), color_scheme="light")
    page = visitor.page
    page.goto(address)
    # The console's pages run no text: it has to be a function.
    seen = "() => document.querySelector('video').currentTime > {}"
    page.wait_for_function(seen.format(2), timeout=20_000)
    assert page.locator("[data-clock]").inner_text().endswith("UTC")
    directory = Path(os.environ.get("LEVADA_PICTURES", tmp_path))
    page.screenshot(path=directory / "4-video.png")
    assert visitor.barriers() == []

    # Back on the time line, and what is seen there as a file.
    line = page.locator("[data-timeline]")
    start = int(line.get_attribute("min"))
    line.fill(str(start + 6_000))
    page.wait_for_url("**at=*")
    page.wait_for_function(seen.format(6), timeout=20_000)
    with page.expect_download() as download:
        page.get_by_role("link", name="Download 1-minute clip").click()
    clip = tmp_path / "clip.mp4"
    download.value.save_as(clip)
    probe = [
        "ffprobe",
        "-v",
        "error",
        "-count_frames",
        "-select_streams",
        "v",
        "-show_entries",
        "stream=nb_read_frames",
    ]
    frames = subprocess.run([*probe, "-of", "csv=p=0", str(clip)], check=True, capture_output=True, text=True)
    assert int(frames.stdout) >= 6 * 25
    visitor.go("/video")
    assert "no data for" in page.locator("tr", has_text="yard").inner_text()

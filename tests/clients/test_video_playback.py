"""Video for players: sessions of HLS and clips as boto3 asks for them, and what is refused."""

import datetime
import time
import urllib.error
import urllib.request
import uuid
from typing import Any

import pytest
from support.aws import refused
from support.video import Camera, clients, cluster, header, record

Span = dict[str, datetime.datetime]


def load(url: str) -> tuple[str, bytes]:
    """What a player loads, and its type."""
    with urllib.request.urlopen(url, timeout=20) as answer:
        assert answer.headers["Access-Control-Allow-Origin"] == "*"
        return answer.headers["Content-Type"], answer.read()


@pytest.fixture
def video(endpoint: str) -> tuple[Any, Any, Any]:
    """boto3's clients."""
    return clients(endpoint)


@pytest.fixture
def stream(endpoint: str, video: tuple[Any, Any, Any]) -> str:
    """Three seconds, a pause of five, and one second more."""
    name = f"play-{uuid.uuid4().hex}"
    video[0].create_stream(StreamName=name, DataRetentionInHours=1)
    frames = [b"\0\0\0\2ab"] * 25
    times = [0, 1000, 2000, 8000]
    record(endpoint, name, [cluster(time_ms, *frames) for time_ms in times], start=f"{time.time() - 20:.3f}")
    return name


def selector(back_s: float = 60, clock: str = "PRODUCER_TIMESTAMP") -> dict[str, Any]:
    """The last seconds."""
    now = datetime.datetime.now(datetime.timezone.utc)
    span: Span = {"StartTimestamp": now - datetime.timedelta(seconds=back_s), "EndTimestamp": now}
    return {"FragmentSelectorType": clock, "TimestampRange": span}


def playlist(archive: Any, stream: str, **options: Any) -> tuple[str, list[str]]:
    """Where the playlist of a session is, and its lines."""
    url = archive.get_hls_streaming_session_url(StreamName=stream, **options)["HLSStreamingSessionURL"]
    kind, master = load(url)
    assert kind == "application/vnd.apple.mpegurl"
    assert 'CODECS="avc1.64001f"' in master.decode()
    base = url.rsplit("/", 1)[0]
    _, media = load(f"{base}/{master.decode().splitlines()[-1]}")
    return base, media.decode().splitlines()


def test_a_session_on_demand_has_an_end_and_says_where_time_breaks(video: Any, stream: str) -> None:
    options = {"PlaybackMode": "ON_DEMAND", "HLSFragmentSelector": selector()}
    base, lines = playlist(video[2], stream, DiscontinuityMode="ON_DISCONTINUITY", **options)
    segments = [line for line in lines if line.startswith("getMP4MediaFragment")]
    assert (len(segments), lines[-1]) == (4, "#EXT-X-ENDLIST")
    (there,) = (place for place, line in enumerate(lines) if line == "#EXT-X-DISCONTINUITY")
    assert lines.index(segments[2]) < there < lines.index(segments[3])
    (init,) = (line.split('"')[1] for line in lines if line.startswith("#EXT-X-MAP"))
    kind, head = load(f"{base}/{init}")
    assert (kind, head[4:8]) == ("video/mp4", b"ftyp")
    assert b"moof" in load(f"{base}/{segments[0]}")[1]
    _, lines = playlist(video[2], stream, DisplayFragmentTimestamp="ALWAYS", **options)
    assert "#EXT-X-DISCONTINUITY" not in lines
    assert sum(line.startswith("#EXT-X-PROGRAM-DATE-TIME") for line in lines) == 4


def test_a_live_session_has_the_newest_and_no_end(video: Any, stream: str) -> None:
    _, lines = playlist(video[2], stream, MaxMediaPlaylistFragmentResults=2)
    assert "#EXT-X-ENDLIST" not in lines
    assert sum(line.startswith("getMP4MediaFragment") for line in lines) == 2
    assert lines.count("#EXT-X-DISCONTINUITY") == 1


def test_a_replay_begins_where_it_is_wanted(video: Any, stream: str) -> None:
    options = {"PlaybackMode": "LIVE_REPLAY", "HLSFragmentSelector": selector()}
    _, lines = playlist(video[2], stream, MaxMediaPlaylistFragmentResults=2, **options)
    assert "#EXT-X-MEDIA-SEQUENCE:1" in lines
    assert sum(line.startswith("getMP4MediaFragment") for line in lines) == 2


def test_a_session_shows_what_it_is_for_and_nothing_else(video: Any, stream: str) -> None:
    fragments = video[2].list_fragments(StreamName=stream)["Fragments"]
    span = {"StartTimestamp": fragments[0]["ProducerTimestamp"], "EndTimestamp": fragments[1]["ProducerTimestamp"]}
    wanted = {"FragmentSelectorType": "PRODUCER_TIMESTAMP", "TimestampRange": span}
    base, _ = playlist(video[2], stream, PlaybackMode="ON_DEMAND", HLSFragmentSelector=wanted)
    path = "getMP4MediaFragment.mp4?FragmentNumber="
    load(f"{base}/{path}{fragments[1]['FragmentNumber']}")
    forged = base[:-1] + ("A" if base[-1] != "A" else "B")
    for url, status in [
        (f"{base}/{path}{fragments[2]['FragmentNumber']}", 404),
        (f"{base}/{path}7", 400),
        (f"{base}/getMP4InitFragment.mp4?Tracks=AAAA", 400),
        (f"{base}/other", 404),
        (f"{forged}/getHLSMasterPlaylist.m3u8", 401),
    ]:
        with pytest.raises(urllib.error.HTTPError) as error:
            load(url)
        assert error.value.code == status, url


def test_a_clip_is_one_file(video: Any, stream: str) -> None:
    clip = video[2].get_clip(StreamName=stream, ClipFragmentSelector=selector())
    data = clip["Payload"].read()
    assert (clip["ContentType"], data[4:8]) == ("video/mp4", b"ftyp")
    assert data.endswith(b"\0\0\0\2ab" * 100)


def test_what_cannot_be_played_is_refused_in_words(endpoint: str, video: Any, stream: str) -> None:
    streams, _, archive = video
    play, invalid = archive.get_hls_streaming_session_url, "InvalidArgumentException"
    nothing = "No fragments found in the stream for the streaming request."
    old = selector(3000)
    old["TimestampRange"]["EndTimestamp"] -= datetime.timedelta(seconds=2000)
    with refused("ResourceNotFoundException", nothing, 404):
        play(StreamName=stream, PlaybackMode="ON_DEMAND", HLSFragmentSelector=old)
    with refused("ResourceNotFoundException", nothing, 404):
        archive.get_clip(StreamName=stream, ClipFragmentSelector=old)
    with refused(invalid, "StartTimestamp must be specified."):
        play(StreamName=stream, PlaybackMode="ON_DEMAND")
    with refused(invalid, "TimestampRange must not be specified"):
        play(StreamName=stream, HLSFragmentSelector=selector())
    with refused(invalid, "MPEG_TS"):
        play(StreamName=stream, ContainerFormat="MPEG_TS")
    with refused(invalid, "within 24 hours"):
        archive.get_clip(StreamName=stream, ClipFragmentSelector=selector(100_000))
    name = f"none-{uuid.uuid4().hex}"
    streams.create_stream(StreamName=name)
    with refused("NoDataRetentionException"):
        play(StreamName=name)
    other = f"vp9-{uuid.uuid4().hex}"
    streams.create_stream(StreamName=other, DataRetentionInHours=1)
    camera = Camera(endpoint, other)
    camera.send(header(b"V_VP9") + cluster(0, b"a"))
    camera.end()
    with refused("UnsupportedStreamMediaTypeException", "V_VP9"):
        play(StreamName=other)


@pytest.mark.slow
def test_a_clip_of_too_many_frames_is_refused(endpoint: str, video: Any) -> None:
    name = f"dense-{uuid.uuid4().hex}"
    video[0].create_stream(StreamName=name, DataRetentionInHours=1)
    clusters = [cluster(1000 * n, *[b"a"] * 45_000, every_ms=0) for n in range(9)]
    record(endpoint, name, clusters, start=f"{time.time() - 20:.3f}")
    with pytest.raises(video[2].exceptions.InvalidArgumentException, match="400000 frames"):
        video[2].get_clip(StreamName=name, ClipFragmentSelector=selector(600))

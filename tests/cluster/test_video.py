"""A camera sends while its nodes are killed in turn: each fragment that it was told is kept is there, whole and in order."""

import itertools
import queue
import random
import threading
import time

from support.nodes import Cluster
from support.video import Camera, clients, cluster, fragments, header

COUNT, EVERY_MS = 100, 100


def picture(place: int) -> bytes:
    """What the camera saw then; some of them take more than one part."""
    return random.Random(place).randbytes(1_500_000 if place % 20 == 0 else 60_000)


def film(nodes: Cluster, stream: str, start: float) -> list[str]:
    """Sends every fragment until it is said to be kept, by whatever node takes it. Gives their numbers."""
    kept: list[str] = []
    for endpoint in itertools.cycle(nodes.endpoints):
        try:
            camera = Camera(endpoint, stream, start=f"{start:.3f}")
            camera.send(header())
            for place in range(len(kept), COUNT):
                camera.send(cluster(place * EVERY_MS, picture(place)))
                kept.append(camera.until("PERSISTED")["FragmentNumber"])
                time.sleep(EVERY_MS / 1_000)
            camera.end()
            return kept
        # The node is gone, or has nobody to ask: the next one.
        except (OSError, AssertionError, queue.Empty):
            time.sleep(0.1)
    return kept


def test_each_fragment_that_was_kept_is_there_whole_and_in_order():
    with Cluster(3, partitions=6) as nodes:
        streams, _, _ = clients(nodes.endpoints[0])
        streams.create_stream(StreamName="door", DataRetentionInHours=24)
        kept: list[str] = []
        start = time.time()
        camera = threading.Thread(target=lambda: kept.extend(film(nodes, "door", start)))
        camera.start()
        for node in nodes.nodes[:2]:
            time.sleep(2)
            node.kill()
            time.sleep(1)
            node.start()
            nodes.wait_whole()
        camera.join(120)
        assert len(kept) == len(set(kept)) == COUNT

        for endpoint in nodes.endpoints:
            _, _, archive = clients(endpoint)
            pages = archive.get_paginator("list_fragments").paginate(StreamName="door")
            listed = [fragment["FragmentNumber"] for page in pages for fragment in page["Fragments"]]
            # One may have been kept without that the camera heard it; then it came again.
            assert [number for number in listed if number in set(kept)] == kept
            payload = archive.get_media_for_fragment_list(StreamName="door", Fragments=kept)["Payload"].read()
            assert [one.frames == [picture(place)] for place, one in enumerate(fragments(payload))] == [True] * COUNT

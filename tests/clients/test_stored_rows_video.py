"""Video streams across an upgrade from the last release, and a rollback to it."""

from support.aws import refused
from support.video import clients, cluster, record, watch


def describe(node):
    streams, media, archive = clients(node.endpoint)
    return (
        streams.list_streams()["StreamInfoList"],
        streams.describe_stream_storage_configuration(StreamName="door")["StreamStorageConfiguration"],
        streams.list_tags_for_stream(StreamName="door")["Tags"],
        archive.list_fragments(StreamName="door")["Fragments"],
        watch(media, "door", 1, StartSelectorType="EARLIEST")[0].frames,
    )


def test_streams_survive_an_upgrade_and_a_rollback(released_node, last_binary):
    streams, _, _ = clients(released_node.endpoint)
    streams.create_stream(StreamName="minimal")
    streams.create_stream(
        StreamName="door",
        DeviceName="camera",
        MediaType="video/h264",
        KmsKeyId="alias/video",
        DataRetentionInHours=2,
        StreamStorageConfiguration={"DefaultStorageTier": "WARM"},
        Tags={"floor": "1", "invalid?": "!"},
    )
    record(released_node.endpoint, "door", [cluster(0, b"frame")])
    released = describe(released_node)

    released_node.upgrade()
    assert describe(released_node) == released
    streams, _, _ = clients(released_node.endpoint)
    streams.untag_stream(StreamName="door", TagKeyList=["invalid?"])
    with refused("ValidationException"):
        streams.tag_stream(StreamName="door", Tags={"invalid?": "!"})
    assert streams.list_tags_for_stream(StreamName="door")["Tags"] == {"floor": "1"}
    record(released_node.endpoint, "door", [cluster(0, b"next")])
    upgraded = describe(released_node)

    released_node.upgrade(last_binary)
    assert describe(released_node) == upgraded

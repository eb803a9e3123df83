"""Search and removal by position work through any node, and survive the loss of one."""

from support.aws import eventually, receive_all, receive_none
from support.keys import ROOT, client
from support.nodes import Cluster
from support.shop import admin, send


def test_removals_survive_a_killed_node():
    cluster = Cluster(3)
    for node in cluster.nodes:
        node.environment |= {"LEVADA_AUTH": "enforce", "LEVADA_ROOT_ACCESS_KEY": ROOT[0], "LEVADA_ROOT_SECRET_KEY": ROOT[1]}
    with cluster:
        first, second, _ = cluster.nodes
        sqs = client(second, "sqs")
        source, target = (sqs.create_queue(QueueName=name)["QueueUrl"] for name in ("source", "target"))
        for node in cluster.nodes:
            send(client(node, "sqs"), source, ["stay", "move", "drop"])

        def search(node, text):
            """Requests one match at a time, so that the cursor crosses every partition."""
            found, after = [], None
            while True:
                status, step = admin(node, "queues/search", name="source", text=text, count=1, after=after)
                if status != 200:
                    return None
                found += ["{partition}:{position}:{id}".format(**match) for match in step["matches"]]
                if not (after := step["after"]):
                    return found

        for operation, text in [("delete", "drop"), ("redrive", "move")]:
            response = admin(first, f"queues/{operation}-messages", name="source", to="target", messages=search(first, text))
            assert response == (200, {"removed": 3, "missing": 0})
        first.kill()
        assert len(eventually(lambda: search(second, "stay"))) == 3
        for url, body in [(source, "stay"), (target, "move")]:
            assert [message["Body"] for message in receive_all(sqs, url, 3)] == [body] * 3
            receive_none(sqs, url)

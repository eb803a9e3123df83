"""Long-lived connections end when their caller loses its key or its permission."""


import pytest
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from botocore.exceptions import ResponseStreamingError
from support.functions import Running
from support.guarded import User, fresh, guarded_cluster, may, may_not
from support.keys import client
from support.video import Camera, cluster, header


@pytest.fixture(scope="module")
def node():
    with guarded_cluster() as nodes:
        yield nodes.nodes[0]


@pytest.fixture
def user(node):
    return User(node, may("*"))


@pytest.fixture
def video(node):
    name = fresh()
    client(node, "kinesisvideo").create_stream(StreamName=name, DataRetentionInHours=1)
    return name


def test_a_supervisor_is_disconnected(node, user, tmp_path):
    with Running(tmp_path, node.endpoint, fresh(), key=user.key) as app:
        app.wait_registered()
        client(node, "lambda").invoke(FunctionName=app.name)
        user.grant(may_not("lambda:ServeFunction"))
        assert app.process.wait(30) == 1
        assert "lambda:ServeFunction" in app.log()


def test_get_media_is_cut_off(user, video):
    media = user("kinesis-video-media").get_media(StreamName=video, StartSelector={"StartSelectorType": "NOW"})
    user.grant(may_not("kinesisvideo:GetMedia"))
    with pytest.raises(ResponseStreamingError):
        media["Payload"].read()


def test_put_media_ends_with_an_error(node, user, video):
    request = AWSRequest("POST", f"{node.endpoint}/putMedia")
    SigV4Auth(Credentials(*user.key), "kinesisvideo", "us-east-1").add_auth(request)
    camera = Camera(node.endpoint, video, **dict(request.headers))
    camera.send(header() + cluster(0, b"frame"))
    camera.until("PERSISTED")
    user.iam.delete_access_key(UserName=user.name, AccessKeyId=user.key[0])
    assert camera.until("ERROR")["ErrorCode"] == "MAX_CONNECTION_DURATION_REACHED"
    camera.close()

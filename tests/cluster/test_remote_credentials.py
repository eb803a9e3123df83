"""A pipe forwards with temporary credentials, and retains its messages while it has none."""

import pytest
from support.guarded import ACCOUNT, KEYS, User, guarded_cluster, may, may_not, policy, queue
from support.keys import client
from support.nodes import Cluster
from support.operate import eventually, levada
from support.pipes import create_pipe
from support.remotes import remote_arn
from support.token_issuer import ISSUER, PROVIDER, Issuer

ROLE = f"arn:aws:iam::{ACCOUNT}:role/edge"


@pytest.fixture(scope="module")
def directory(tmp_path_factory):
    return tmp_path_factory.mktemp("credentials")


@pytest.fixture(scope="module")
def central():
    with guarded_cluster() as cluster:
        yield cluster.nodes[0]


@pytest.fixture(scope="module")
def edge(central, directory):
    kinds = {"token": f'role_arn = "{ROLE}"', "file": f'credentials_file = "{directory}/credentials"'}
    tables = [f'\n[[remotes]]\nname = "{name}"\nendpoint = "{central.endpoint}"\naccounts = ["{ACCOUNT}"]\n{keys}\n' for name, keys in kinds.items()]
    cluster = Cluster(1, extra_config="".join(tables))
    cluster.nodes[0].environment["AWS_WEB_IDENTITY_TOKEN_FILE"] = str(directory / "token")
    with cluster:
        yield cluster.nodes[0]


class Forwarding:
    def __init__(self, edge, central, remote):
        self.edge, self.central, self.remote = edge, central, remote
        (self.source, source_arn), (self.target, target_arn) = queue(edge), queue(central)
        create_pipe(client(edge, "pipes"), source_arn, remote_arn(remote, target_arn))

    def send(self, body):
        client(self.edge, "sqs").send_message(QueueUrl=self.source, MessageBody=body)

    def wait_for_error(self, text):
        def show():
            return levada("remotes", "show", self.remote, "--json", endpoint=self.edge.endpoint).stdout

        eventually(lambda: text in show(), said=show)

    def wait_for(self, body):
        def receive():
            return client(self.central, "sqs").receive_message(QueueUrl=self.target, WaitTimeSeconds=5, VisibilityTimeout=600).get("Messages")

        assert [message["Body"] for message in eventually(receive, 120, self.edge.log_tail)] == [body]


def test_a_role_is_assumed_again_with_the_current_token(edge, central, directory):
    issuer, iam = Issuer(directory), client(central, "iam")
    levada("iam", "issuer", ISSUER, "--keys", issuer.published, endpoint=central.endpoint, environment=KEYS)

    def create_role():
        trust = policy({"Effect": "Allow", "Action": "sts:AssumeRoleWithWebIdentity", "Principal": {"Federated": PROVIDER}})
        iam.create_role(RoleName="edge", AssumeRolePolicyDocument=trust)
        iam.put_role_policy(RoleName="edge", PolicyName="send", PolicyDocument=policy(may("sqs:SendMessage")))

    create_role()
    forwarding = Forwarding(edge, central, "token")
    forwarding.send("first")
    forwarding.wait_for_error("failed to read the web identity token")
    (directory / "token").write_text(issuer.token() + "\n")
    forwarding.wait_for("first")

    # Recreating the role invalidates its sessions.
    iam.delete_role_policy(RoleName="edge", PolicyName="send")
    iam.delete_role(RoleName="edge")
    create_role()
    forwarding.send("second")
    forwarding.wait_for("second")
    assert "eyJ" not in edge.log_text()


def test_a_credentials_file_is_read_again_after_a_rotation(edge, central, directory):
    def write_credentials():
        user = User(central, may("sqs:SendMessage"))
        key = user("sts").get_session_token()["Credentials"]
        values = {"aws_access_key_id": key["AccessKeyId"], "aws_secret_access_key": key["SecretAccessKey"], "aws_session_token": key["SessionToken"]}
        (directory / "credentials").write_text("\r\n".join(["[default]", *(f"{name} = {value}" for name, value in values.items())]))
        return user

    forwarding = Forwarding(edge, central, "file")
    forwarding.send("first")
    forwarding.wait_for_error("was not found")
    user = write_credentials()
    forwarding.wait_for("first")

    user.grant(may_not("*"))
    write_credentials()
    forwarding.send("second")
    forwarding.wait_for("second")

"""People sign in to the console and with `levada login`, through a real identity provider."""

import json
import os
import re
import subprocess
import sys
import time
from contextlib import ExitStack
from urllib.parse import parse_qs, quote, urlsplit

import pytest
from support.endpoints import HttpEndpoint
from support.guarded import ACCOUNT, KEYS, may, policy
from support.identity_provider import CLIENT_SECRET, IdentityProvider, authenticate
from support.keys import ROOT, client
from support.nodes import Cluster, binary
from support.nodes import ROOT as REPOSITORY
from support.operate import eventually, levada, refused

GUIDE = (REPOSITORY / "docs/operations/single-sign-on.md").read_text()


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    """Three nodes that are set up as in the guide, with a second role for the group `admins`."""
    cluster = Cluster(3, partitions=2)
    redirects = [f"{endpoint}/console/sso/callback" for endpoint in cluster.endpoints]
    with IdentityProvider(tmp_path_factory.mktemp("provider"), redirects) as provider:
        for node in cluster.nodes:
            node.environment |= {
                "LEVADA_AUTH": "enforce",
                "LEVADA_ROOT_ACCESS_KEY": ROOT[0],
                "LEVADA_ROOT_SECRET_KEY": ROOT[1],
                "LEVADA_AUDIT_FILE": str(node.directory / "audit"),
                "LEVADA_DELIVERY_TRUST": str(provider.ca),
                "LEVADA_DELIVERY_ALLOW_LOOPBACK": "false",
                "LEVADA_SSO_ISSUER": provider.url,
                "LEVADA_SSO_CLIENT_ID": "console",
                "LEVADA_SSO_CLIENT_SECRET": CLIENT_SECRET,
                "LEVADA_SSO_CLI_CLIENT_ID": "cli",
            }
        with cluster:
            node, host = cluster.nodes[0], provider.url.removeprefix("https://")
            [script] = [block for block in re.findall(r"```console\n(.*?)```", GUIDE, re.DOTALL) if "create-role" in block]
            script = script.replace("id.example.com", host).replace("levada-console", "console").replace("levada-cli", "cli")
            functions = f'aws() {{ {sys.executable} -m awscli --endpoint-url {node.endpoint} "$@"; }}\nlevada() {{ {binary()} "$@"; }}\n'
            environment = {"PATH": os.environ["PATH"], "LEVADA_ENDPOINT": node.endpoint, "AWS_DEFAULT_REGION": "us-east-1"} | KEYS
            subprocess.run(["bash", "-ec", functions + script], env=environment, check=True, timeout=120)
            iam = client(node, "iam")
            trust = json.dumps(iam.get_role(RoleName="viewer")["Role"]["AssumeRolePolicyDocument"])
            iam.create_role(RoleName="admin", AssumeRolePolicyDocument=trust.replace("developers", "admins"))
            iam.put_role_policy(RoleName="admin", PolicyName="all", PolicyDocument=policy(may("*")))
            client(node, "sqs").create_queue(QueueName="orders")
            yield cluster, provider
            secrets = (CLIENT_SECRET, "eyJ")
            assert not [s for s in secrets for node in cluster.nodes if s in node.log_text() + audit_text(node)]


@pytest.fixture
def provider(site):
    yield site[1]
    site[1].set()


@pytest.fixture
def node(site):
    return site[0].nodes[0]


@pytest.fixture
def new_page(browser):
    """Each page has its own cookies. The provider's pages must not load their fonts from the internet."""
    with ExitStack() as stack:

        def open_page():
            context = stack.enter_context(browser.new_context(ignore_https_errors=True))
            context.route(lambda url: urlsplit(url).hostname not in ("localhost", "127.0.0.1"), lambda route: route.abort())
            return context.new_page()

        yield open_page


def audit_text(node):
    path = node.directory / "audit"
    return path.read_text() if path.exists() else ""


def audited(node, event, user):
    records = map(json.loads, audit_text(node).splitlines())
    return [r for r in records if r["eventName"] == event and r["userIdentity"].get("userName") == f"{user}@example.com"]


def sign_in(page, node, user, path="/queues?sort=name"):
    page.goto(f"{node.endpoint}/console{path}")
    page.get_by_role("link", name="Use single sign-on").click()
    authenticate(page, user)
    return page


def wait_signed_in(page):
    page.get_by_role("button", name="Sign out").wait_for()
    return page


def status_of(page, node, path="/queues"):
    return page.goto(f"{node.endpoint}/console{path}").status


def alert(page):
    text = page.get_by_role("alert").inner_text()
    assert "levada-console" not in [cookie["name"] for cookie in page.context.cookies()]
    return text


def test_a_person_gets_only_the_permissions_of_the_mapped_role(node, new_page, visit):
    page = wait_signed_in(sign_in(new_page(), node, "ann developers"))
    assert page.url == f"{node.endpoint}/console/queues?sort=name" and "orders" in page.inner_text("main")
    assert status_of(page, node, "/topics") == 403
    assert "assumed-role/viewer/ann@example.com is not authorized" in page.inner_text("main")
    [record] = audited(node, "console/sign-in", "ann")
    assert record["userIdentity"]["sessionContext"]["webIdFederationData"]["attributes"] == {"sub": "ann developers"}
    assert audited(node, "topics/list", "ann")[0]["errorCode"] == "AccessDenied"

    visitor = visit(node)
    visitor.may_be_refused = True
    assert visitor.go().status == 401 and visitor.barriers() == []


def test_a_person_with_several_roles_chooses_one(node, new_page):
    page = sign_in(new_page(), node, "ben developers admins", "/topics")
    page.get_by_role("link", name=f"arn:aws:iam::{ACCOUNT}:role/admin").click()
    assert wait_signed_in(page).url == f"{node.endpoint}/console/topics" and status_of(page, node, "/topics") == 200


def test_a_person_cannot_choose_a_role_that_does_not_trust_them(node, new_page):
    page = new_page()
    page.goto(f"{node.endpoint}/console/sso?role=admin")
    authenticate(page, "cy developers")
    page.get_by_role("heading", name="Choose a role").wait_for()
    assert page.get_by_role("listitem").all_inner_texts() == [f"arn:aws:iam::{ACCOUNT}:role/viewer"]
    assert "dee@example.com is not allowed to assume any role" in alert(sign_in(new_page(), node, "dee guests"))
    assert audited(node, "console/sign-in", "dee")[0]["errorCode"] == "AccessDenied"


@pytest.mark.parametrize(
    ("claims", "cause"),
    [
        ({"iss": "https://other.example.com"}, "issuer"),
        ({"aud": "cli"}, "audience"),
        ({"aud": ["console", "other"], "azp": "other"}, "audience"),
        ({"nonce": "other"}, "nonce"),
        ({"nonce": None}, "nonce"),
        ({"exp": 1}, "expired"),
    ],
)
def test_a_token_with_a_wrong_claim_is_rejected(node, provider, new_page, claims, cause):
    provider.set(claims=claims)
    assert cause in alert(sign_in(new_page(), node, "eve developers"))


def test_a_callback_works_once_in_its_own_browser_on_any_node(site, node, new_page):
    page, other = new_page(), site[0].nodes[1]
    start = page.request.get(f"{node.endpoint}/console/sso", max_redirects=0)
    location, cookie = start.headers["location"], page.context.cookies()
    assert parse_qs(urlsplit(location).query)["code_challenge_method"] == ["S256"]
    # Without its cookie, the browser stops at the callback before the code is used.
    page.context.clear_cookies()
    page.goto(location)
    authenticate(page, "fay developers")
    assert "was not started in this browser" in alert(page)
    callback = page.url
    page.context.add_cookies(cookie)
    for wrong, cause in ((callback.replace("state=", "state=x"), "not started"), (callback.replace("iss=", "iss=x"), "another issuer")):
        page.goto(wrong)
        assert cause in alert(page)

    # A load balancer sends the callback to another node than the one that started the flow.
    def finish():
        headers = {"host": urlsplit(node.endpoint).netloc, "cookie": f"levada-sso={cookie[0]['value']}"}
        return new_page().request.get(callback.replace(node.endpoint, other.endpoint), headers=headers)

    assert "levada-console=ASIA" in finish().headers["set-cookie"]
    assert "invalid_grant" in finish().text()


def test_a_sign_in_never_continues_at_another_site(node, provider, new_page):
    page = new_page()
    page.goto(f"{node.endpoint}/console/sso")
    authenticate(page, "gus developers")
    wait_signed_in(page)
    for back in ("https://other.example.com/console", "//other.example.com", "/console\\other.example.com", "/console/sso"):
        page.goto(f"{node.endpoint}/console/sso?back={quote(back)}")
        assert wait_signed_in(page).url == f"{node.endpoint}/console"
    with HttpEndpoint() as other:
        provider.set(redirect=other.url)
        assert "Sign-in failed" in alert(sign_in(new_page(), node, "gus developers"))
        assert other.nothing_came()


def test_only_the_configured_provider_may_have_a_private_address(node, provider):
    private = f"https://127.0.0.1:{provider.port}"
    assert "a loopback address" in refused("iam", "issuer", private, endpoint=node.endpoint, environment=KEYS)
    provider.set(discovery={"jwks_uri": f"{private}/jwks"})
    assert "a loopback address" in refused("iam", "issuer", provider.url, endpoint=node.endpoint, environment=KEYS)


class Laptop:
    """A person's home directory and commands."""

    def __init__(self, home, provider, node):
        self.home, self.provider, self.node = home, provider, node
        (home / "bin").mkdir()
        (home / "bin/levada").symlink_to(binary())
        self.environment = {"HOME": str(home), "PATH": f"{home}/bin:{os.environ['PATH']}"}

    def login(self, page, user):
        command = ["levada", "login", "--endpoint", self.node.endpoint, "--ca-bundle", self.provider.ca]
        with subprocess.Popen(command, env=self.environment, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as process:
            try:
                prompt = process.stderr.readline()
                assert "to sign in, open" in prompt, prompt
                page.goto(re.search(r"https://\S+", prompt)[0])
                page.get_by_role("button", name="Continue").click()
                authenticate(page, user)
                profiles, errors = process.communicate(timeout=60)
            finally:
                process.kill()
        (self.home / ".aws").mkdir(exist_ok=True)
        (self.home / ".aws/config").write_text(profiles)
        return errors

    def run(self, *command):
        return subprocess.run(command, env=self.environment, capture_output=True, text=True, timeout=120, check=False)

    def aws(self, node, role, *words):
        result = self.run(sys.executable, "-m", "awscli", f"--profile=levada-{role}", f"--endpoint-url={node.endpoint}", *words)
        return result.stdout + result.stderr

    def credentials(self, *flags):
        return self.run("levada", "credentials", "--endpoint", self.node.endpoint, *flags)

    def access_key(self):
        result = self.credentials()
        assert result.returncode == 0, result.stderr
        return json.loads(result.stdout)["AccessKeyId"]

    def expire_credentials(self, seconds_left):
        [path] = self.home.glob(".cache/levada/login/*.json")
        assert path.stat().st_mode & 0o077 == 0
        expiry = time.strftime("%FT%TZ", time.gmtime(time.time() + seconds_left))
        path.write_text(re.sub(r'(?<="Expiration":")[^"]+', expiry, re.sub(r'(?<="retry_at_ms":)\d+', "0", path.read_text())))


@pytest.fixture
def laptop(tmp_path, provider, node):
    return Laptop(tmp_path, provider, node)


def test_login_supplies_the_aws_cli_and_levada_commands(laptop, node, provider, new_page):
    assert "not signed in; run `levada login" in laptop.credentials().stderr
    assert "signed in as hal@example.com" in laptop.login(new_page(), "hal developers admins")
    assert "select one of your roles with --role" in laptop.credentials().stderr
    assert "orders" in laptop.aws(node, "viewer", "sqs", "list-queues")
    assert "AccessDenied" in laptop.aws(node, "viewer", "sqs", "create-queue", "--queue-name=new")
    assert "QueueUrl" in laptop.aws(node, "admin", "sqs", "create-queue", "--queue-name=new")
    assert "orders" in laptop.run("levada", "queues", "list", "--profile=levada-viewer").stdout
    assert [r.get("errorCode") for r in audited(node, "CreateQueue", "hal")] == ["AccessDeniedException", None]
    assert {r["userIdentity"]["type"] for r in audited(node, "AssumeRoleWithWebIdentity", "hal")} == {"WebIdentityUser"}

    # The provider's revocation applies at the next refresh, although the stored ID token is still valid.
    provider.set(revoke=True)
    laptop.expire_credentials(-1)
    assert re.search("invalid_grant.*run `levada login", laptop.credentials("--role=viewer").stderr)
    assert "signed out" in laptop.run("levada", "logout", "--endpoint", node.endpoint).stdout
    assert "not signed in" in laptop.credentials().stderr


def test_logout_revokes_the_refresh_token_or_says_that_it_did_not(laptop, node, provider, new_page):
    laptop.login(new_page(), "joy developers")
    laptop.expire_credentials(-1)
    [path] = laptop.home.glob(".cache/levada/login/*.json")
    copy = path.read_text()

    def logout(**behavior):
        provider.set(**behavior)
        result = laptop.run("levada", "logout", "--endpoint", node.endpoint)
        assert not path.exists()
        path.write_text(copy)
        return result.returncode, "remains valid until you end the session" in result.stderr

    assert logout(down=True) == (1, True)
    assert logout(discovery={"revocation_endpoint": None}) == (0, True)
    assert logout() == (0, False)
    assert "invalid_grant" in laptop.credentials().stderr


def test_sessions_continue_through_a_key_rotation_a_node_failure_and_a_provider_outage(site, laptop, node, provider, new_page):
    cluster, survivor = site[0], site[0].nodes[1]
    page = wait_signed_in(sign_in(new_page(), node, "ida developers"))
    laptop.login(new_page(), "ida developers")
    first_key = laptop.access_key()

    provider.set(rotate=True)
    laptop.expire_credentials(600)
    refreshed_key = laptop.access_key()
    assert refreshed_key != first_key and laptop.access_key() == refreshed_key

    node.kill()
    try:
        eventually(lambda: status_of(page, survivor) == 200)
        assert "orders" in laptop.aws(survivor, "viewer", "sqs", "list-queues")
        wait_signed_in(sign_in(new_page(), survivor, "jo developers"))

        provider.set(down=True)
        laptop.expire_credentials(600)
        assert laptop.access_key() == refreshed_key and status_of(page, survivor) == 200
        assert client(survivor, "sqs").list_queues()["QueueUrls"]
    finally:
        node.start()
        cluster.wait_whole()
    # The restarted node has never had the provider's keys.
    assert status_of(page, node) == 200
    page = new_page()
    page.goto(f"{node.endpoint}/console/sso")
    assert "The identity provider is unavailable" in alert(page)
    assert "single sign-on is unavailable" in levada("doctor", endpoint=node.endpoint, environment=KEYS, check=False).stdout
    provider.set()
    wait_signed_in(sign_in(page, node, "jo developers"))

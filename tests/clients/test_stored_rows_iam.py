"""IAM entities of the last release, including ones that the model forbids, stay readable and manageable."""

from support.aws import client
from support.guarded import ACCOUNT, may, policy

USER, ROLE = {"UserName": "u" * 100}, {"RoleName": "app"}
TAGS = [{"Key": "a,b", "Value": "v" * 300}]
TRUST = policy({"Effect": "Allow", "Principal": {"AWS": ACCOUNT}, "Action": "sts:AssumeRole"})


def test_rows_survive_an_upgrade_and_a_rollback(released_node, last_binary):
    iam = client("iam", released_node.endpoint)
    arn = iam.create_policy(PolicyName="p", Path="/a!/", PolicyDocument=policy(may("sqs:*")), Tags=TAGS)["Policy"]["Arn"]
    iam.create_user(**USER, Tags=TAGS, PermissionsBoundary=arn)
    iam.attach_user_policy(**USER, PolicyArn=arn)
    iam.create_access_key(**USER)
    iam.create_role(**ROLE, AssumeRolePolicyDocument=TRUST, Description="α")
    iam.put_role_policy(**ROLE, PolicyName="inline", PolicyDocument=policy(may("sns:*")))
    iam.create_instance_profile(InstanceProfileName="app")
    iam.add_role_to_instance_profile(InstanceProfileName="app", **ROLE)
    iam.update_account_password_policy(RequireSymbols=True, MaxPasswordAge=9)
    provider = iam.create_open_id_connect_provider(Url="https://issuer.invalid/", ThumbprintList=["f" * 64])["OpenIDConnectProviderArn"]

    def snapshot():
        responses = [iam.list_users(), iam.list_roles(), iam.list_instance_profiles(), iam.list_open_id_connect_providers()]
        responses += [read(**USER) for read in (iam.get_user, iam.list_access_keys, iam.list_attached_user_policies, iam.list_user_tags)]
        responses += [iam.get_user(), iam.get_role(**ROLE), iam.get_role_policy(**ROLE, PolicyName="inline")]
        responses += [iam.get_policy(PolicyArn=arn), iam.list_policy_versions(PolicyArn=arn), iam.list_policies(Scope="Local")]
        responses += [iam.get_account_password_policy(), iam.get_open_id_connect_provider(OpenIDConnectProviderArn=provider)]
        return [response | {"ResponseMetadata": None} for response in responses]

    before = snapshot()
    released_node.upgrade()
    assert snapshot() == before

    iam.detach_user_policy(**USER, PolicyArn=arn)
    iam.untag_user(**USER, TagKeys=["a,b"])
    iam.update_role(**ROLE, MaxSessionDuration=7200)
    iam.add_client_id_to_open_id_connect_provider(OpenIDConnectProviderArn=provider, ClientID="app")
    before = snapshot()
    released_node.upgrade(last_binary)
    assert snapshot() == before

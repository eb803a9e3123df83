# Keys, users, roles and what is set up beside them, in all their kinds.
locals {
  levada = "http://127.0.0.1:4566"
}

variable "stage" { default = "test" }

terraform {
  required_providers {
    aws = { source = "hashicorp/aws" }
  }
}

provider "aws" {
  region                  = "us-east-1"
  access_key              = "any"
  secret_key              = "any"
  skip_metadata_api_check = true
  endpoints {
    iam = local.levada
    kms = local.levada
    sts = local.levada
  }
}

data "aws_caller_identity" "me" {}

resource "aws_kms_key" "orders" {
  description             = "orders ${var.stage}"
  deletion_window_in_days = 7
  enable_key_rotation     = true
  tags                    = { team = "red" }
}

resource "aws_kms_key" "signer" {
  description              = "signer"
  customer_master_key_spec = "RSA_2048"
  key_usage                = "SIGN_VERIFY"
}

resource "aws_kms_key" "codes" {
  customer_master_key_spec = "HMAC_256"
  key_usage                = "GENERATE_VERIFY_MAC"
  policy                   = jsonencode({ Version = "2012-10-17", Statement = [{ Sid = "all", Effect = "Allow", Principal = { AWS = "arn:aws:iam::${data.aws_caller_identity.me.account_id}:root" }, Action = "kms:*", Resource = "*" }] })
}

resource "aws_kms_alias" "orders" {
  name          = "alias/orders"
  target_key_id = aws_kms_key.orders.key_id
}

resource "aws_kms_grant" "app" {
  name              = "app"
  key_id            = aws_kms_key.orders.key_id
  grantee_principal = aws_iam_role.app.arn
  operations        = ["Encrypt", "Decrypt", "GenerateDataKey"]
  constraints {
    encryption_context_equals = { tenant = "a" }
  }
}

data "aws_kms_alias" "orders" { name = aws_kms_alias.orders.name }
data "aws_kms_public_key" "signer" { key_id = aws_kms_key.signer.arn }
data "aws_kms_key" "orders" { key_id = aws_kms_alias.orders.name }

data "aws_iam_policy_document" "trust" {
  statement {
    actions = ["sts:AssumeRole"]
    principals {
      type        = "Service"
      identifiers = ["ec2.amazonaws.com"]
    }
  }
}

data "aws_iam_policy_document" "send" {
  statement {
    actions   = ["sqs:SendMessage", "sqs:GetQueueUrl"]
    resources = ["arn:aws:sqs:*:*:orders"]
    condition {
      test     = "StringEquals"
      variable = "aws:PrincipalTag/stage"
      values   = [var.stage]
    }
  }
}

resource "aws_iam_role" "app" {
  name                 = "app"
  path                 = "/shop/"
  description          = "app ${var.stage}"
  max_session_duration = 7200
  assume_role_policy   = data.aws_iam_policy_document.trust.json
  permissions_boundary = aws_iam_policy.most.arn
  tags                 = { stage = var.stage }
}

resource "aws_iam_policy" "most" {
  name   = "most"
  policy = jsonencode({ Version = "2012-10-17", Statement = [{ Effect = "Allow", Action = "*", Resource = "*" }] })
}

resource "aws_iam_policy" "send" {
  name        = "send"
  path        = "/shop/"
  description = "may send"
  policy      = data.aws_iam_policy_document.send.json
  tags        = { team = "red" }
}

resource "aws_iam_role_policy" "own" {
  name   = "own"
  role   = aws_iam_role.app.id
  policy = data.aws_iam_policy_document.send.json
}

resource "aws_iam_role_policy_attachment" "send" {
  role       = aws_iam_role.app.name
  policy_arn = aws_iam_policy.send.arn
}

resource "aws_iam_instance_profile" "app" {
  name = "app"
  role = aws_iam_role.app.name
  tags = { team = "red" }
}

resource "aws_iam_user" "ada" {
  name          = "ada"
  path          = "/people/"
  force_destroy = true
  tags          = { stage = var.stage }
}

resource "aws_iam_user" "bob" { name = "bob-${var.stage}" }
resource "aws_iam_user_policy" "ada" {
  name   = "own"
  user   = aws_iam_user.ada.name
  policy = data.aws_iam_policy_document.send.json
}

resource "aws_iam_user_policy_attachment" "ada" {
  user       = aws_iam_user.ada.name
  policy_arn = "arn:aws:iam::aws:policy/AmazonSQSReadOnlyAccess"
}

resource "aws_iam_access_key" "ada" { user = aws_iam_user.ada.name }
resource "aws_iam_group" "shop" { name = "shop" }
resource "aws_iam_group" "night" { name = "night" }
resource "aws_iam_group_policy" "shop" {
  name   = "own"
  group  = aws_iam_group.shop.name
  policy = data.aws_iam_policy_document.send.json
}

resource "aws_iam_group_policy_attachment" "shop" {
  group      = aws_iam_group.shop.name
  policy_arn = aws_iam_policy.send.arn
}

resource "aws_iam_group_membership" "shop" {
  name  = "shop"
  group = aws_iam_group.shop.name
  users = [aws_iam_user.ada.name, aws_iam_user.bob.name]
}

resource "aws_iam_user_group_membership" "ada" {
  user   = aws_iam_user.ada.name
  groups = [aws_iam_group.night.name]
}

# An exclusive attachment cannot share a policy with a permissions boundary, because ListEntitiesForPolicy returns both uses.
resource "aws_iam_policy" "night" {
  name   = "night"
  policy = data.aws_iam_policy_document.send.json
}

resource "aws_iam_policy_attachment" "night" {
  name       = "night"
  users      = [aws_iam_user.bob.name]
  groups     = [aws_iam_group.night.name]
  policy_arn = aws_iam_policy.night.arn
}

resource "aws_iam_account_alias" "shop" { account_alias = "red-shop" }
resource "aws_iam_account_password_policy" "strict" {
  minimum_password_length        = 12
  require_numbers                = true
  allow_users_to_change_password = true
  max_password_age               = 90
}

resource "aws_iam_openid_connect_provider" "builds" {
  url             = "https://token.builds.example.com"
  client_id_list  = ["sts.amazonaws.com"]
  thumbprint_list = ["6938fd4d98bab03faadb97b34396831e3780aea1"]
}

resource "aws_iam_service_linked_role" "batch" {
  aws_service_name = "batch.amazonaws.com"
}

data "aws_iam_role" "app" { name = aws_iam_role.app.name }
data "aws_iam_user" "ada" { user_name = aws_iam_user.ada.name }
data "aws_iam_group" "shop" { group_name = aws_iam_group_membership.shop.group }
data "aws_iam_policy" "aws" { name = "AmazonSQSFullAccess" }
data "aws_iam_account_alias" "me" { depends_on = [aws_iam_account_alias.shop] }
data "aws_iam_instance_profile" "app" { name = aws_iam_instance_profile.app.name }

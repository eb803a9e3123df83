# What a small shop needs: queues, topics, streams, a function with its sources, an alarm, a key and a table.
locals {
  levada = "http://127.0.0.1:4566"
}

terraform {
  required_providers {
    aws = { source = "hashicorp/aws" }
  }
}

provider "aws" {
  region                      = "us-east-1"
  access_key                  = "any"
  secret_key                  = "any"
  skip_credentials_validation = true
  skip_metadata_api_check     = true
  skip_requesting_account_id  = true
  endpoints {
    cloudwatch = local.levada
    dynamodb   = local.levada
    firehose   = local.levada
    iam        = local.levada
    kinesis    = local.levada
    kms        = local.levada
    lambda     = local.levada
    sns        = local.levada
    sqs        = local.levada
    sts        = local.levada
  }
}

resource "aws_iam_role" "app" {
  name               = "app"
  assume_role_policy = jsonencode({ Version = "2012-10-17", Statement = [{ Effect = "Allow", Action = "sts:AssumeRole", Principal = { Service = "lambda.amazonaws.com" } }] })
}

resource "aws_sqs_queue" "dead" { name = "orders-dead" }

resource "aws_sqs_queue" "orders" {
  name                       = "orders"
  visibility_timeout_seconds = 60
  redrive_policy             = jsonencode({ deadLetterTargetArn = aws_sqs_queue.dead.arn, maxReceiveCount = 4 })
  tags                       = { team = "red" }
}

resource "aws_sns_topic" "news" { name = "news" }

resource "aws_sns_topic_subscription" "orders" {
  topic_arn            = aws_sns_topic.news.arn
  protocol             = "sqs"
  endpoint             = aws_sqs_queue.orders.arn
  filter_policy        = jsonencode({ kind = ["order"] })
  raw_message_delivery = true
}

resource "aws_kinesis_stream" "clicks" {
  name             = "clicks"
  shard_count      = 2
  retention_period = 48
}

resource "aws_lambda_function" "bill" {
  function_name    = "bill"
  role             = aws_iam_role.app.arn
  runtime          = "python3.14" # the newest that the provider accepts
  handler          = "app.handler"
  filename         = "app.zip"
  source_code_hash = filebase64sha256("app.zip")
  publish          = true
  environment { variables = { STAGE = "test" } }
}

resource "aws_lambda_alias" "live" {
  name             = "live"
  function_name    = aws_lambda_function.bill.function_name
  function_version = aws_lambda_function.bill.version
}

resource "aws_lambda_permission" "topic" {
  statement_id  = "topic"
  action        = "lambda:InvokeFunction"
  function_name = aws_lambda_function.bill.function_name
  principal     = "sns.amazonaws.com"
  source_arn    = aws_sns_topic.news.arn
  qualifier     = aws_lambda_alias.live.name
}

resource "aws_lambda_function_event_invoke_config" "live" {
  function_name          = aws_lambda_function.bill.function_name
  qualifier              = aws_lambda_alias.live.name
  maximum_retry_attempts = 1
}

resource "aws_lambda_event_source_mapping" "orders" {
  event_source_arn = aws_sqs_queue.orders.arn
  function_name    = aws_lambda_alias.live.arn
  batch_size       = 5
}

resource "aws_lambda_event_source_mapping" "clicks" {
  event_source_arn  = aws_kinesis_stream.clicks.arn
  function_name     = aws_lambda_function.bill.arn
  starting_position = "TRIM_HORIZON"
}

resource "aws_cloudwatch_metric_alarm" "waits" {
  alarm_name          = "orders-wait"
  namespace           = "AWS/SQS"
  metric_name         = "ApproximateAgeOfOldestMessage"
  dimensions          = { QueueName = aws_sqs_queue.orders.name }
  statistic           = "Maximum"
  period              = 60
  evaluation_periods  = 1
  comparison_operator = "GreaterThanThreshold"
  threshold           = 30
  alarm_actions       = [aws_sns_topic.news.arn]
}

resource "aws_kms_key" "app" { description = "app" }

resource "aws_kms_alias" "app" {
  name          = "alias/app"
  target_key_id = aws_kms_key.app.key_id
}

resource "aws_kinesis_firehose_delivery_stream" "logs" {
  name        = "logs"
  destination = "extended_s3"
  extended_s3_configuration {
    role_arn            = aws_iam_role.app.arn
    bucket_arn          = "arn:aws:s3:::logs"
    prefix              = "logs/"
    error_output_prefix = "errors/"
  }
}

resource "aws_dynamodb_table" "leases" {
  name         = "leases"
  billing_mode = "PAY_PER_REQUEST"
  hash_key     = "id"
  attribute {
    name = "id"
    type = "S"
  }
}

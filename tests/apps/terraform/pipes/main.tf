# A table with a stream and a Kinesis destination, pipes, a schedule and an API destination.

variable "stage" {
  default = "test"
}

provider "aws" {
  region                  = "us-east-1"
  access_key              = "any"
  secret_key              = "any"
  skip_metadata_api_check = true

  endpoints {
    dynamodb  = "http://127.0.0.1:4566"
    events    = "http://127.0.0.1:4566"
    iam       = "http://127.0.0.1:4566"
    kinesis   = "http://127.0.0.1:4566"
    pipes     = "http://127.0.0.1:4566"
    scheduler = "http://127.0.0.1:4566"
    sqs       = "http://127.0.0.1:4566"
    sts       = "http://127.0.0.1:4566"
  }
}

locals {
  role = "arn:aws:iam::000000000000:role/worker"
}

resource "aws_sqs_queue" "reminders" {
  name = "terraform-reminders"
}

resource "aws_kinesis_stream" "changes" {
  name        = "terraform-changes"
  shard_count = 1
}

resource "aws_dynamodb_table" "orders" {
  name             = "terraform-orders"
  billing_mode     = "PAY_PER_REQUEST"
  hash_key         = "id"
  stream_enabled   = true
  stream_view_type = var.stage == "test" ? "KEYS_ONLY" : "NEW_IMAGE"

  attribute {
    name = "id"
    type = "S"
  }
}

resource "aws_dynamodb_kinesis_streaming_destination" "changes" {
  table_name = aws_dynamodb_table.orders.name
  stream_arn = aws_kinesis_stream.changes.arn
}

resource "aws_cloudwatch_event_connection" "shop" {
  name               = "terraform-shop"
  authorization_type = "API_KEY"

  auth_parameters {
    api_key {
      key   = "X-Key"
      value = var.stage
    }
    invocation_http_parameters {
      header {
        key             = "X-Tenant"
        value           = var.stage
        is_value_secret = true
      }
    }
  }
}

resource "aws_cloudwatch_event_api_destination" "shop" {
  name                = "terraform-shop"
  connection_arn      = aws_cloudwatch_event_connection.shop.arn
  invocation_endpoint = "http://127.0.0.1:4566/${var.stage}"
  http_method         = "POST"
}

resource "aws_pipes_pipe" "orders" {
  name     = "terraform-orders"
  role_arn = local.role
  source   = aws_dynamodb_table.orders.stream_arn
  target   = aws_sqs_queue.reminders.arn

  source_parameters {
    dynamodb_stream_parameters {
      starting_position = "LATEST"
    }
  }
}

resource "aws_pipes_pipe" "changes" {
  name     = "terraform-changes"
  role_arn = local.role
  source   = aws_kinesis_stream.changes.arn
  target   = aws_cloudwatch_event_api_destination.shop.arn
  tags     = { (var.stage) = "yes" }

  source_parameters {
    kinesis_stream_parameters {
      starting_position = "LATEST"
    }
    filter_criteria {
      filter {
        pattern = jsonencode({ data = { stage = [var.stage] } })
      }
    }
  }
  target_parameters {
    input_template = "${var.stage} <$.data>"
  }
}

resource "aws_pipes_pipe" "forwarding" {
  name        = "terraform-forwarding"
  description = var.stage
  role_arn    = local.role
  source      = aws_sqs_queue.reminders.arn
  target      = "arn:aws-remote-central:sqs:us-east-1:000000000000:reminders"
}

resource "aws_scheduler_schedule_group" "shop" {
  name = "terraform-shop"
  tags = { (var.stage) = "yes" }
}

resource "aws_scheduler_schedule" "report" {
  name                         = "report"
  group_name                   = aws_scheduler_schedule_group.shop.name
  schedule_expression          = "cron(0 9 ? * MON *)"
  schedule_expression_timezone = "Europe/Lisbon"
  start_date                   = "2100-01-01T00:00:00Z"

  flexible_time_window {
    mode                      = "FLEXIBLE"
    maximum_window_in_minutes = 5
  }
  target {
    arn      = aws_sqs_queue.reminders.arn
    role_arn = local.role
    input    = var.stage
  }
}

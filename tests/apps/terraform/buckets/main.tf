# A bucket with a policy, a lifecycle rule, a notification and an object.

variable "stage" {
  default = "test"
}

provider "aws" {
  region                  = "us-east-1"
  access_key              = "any"
  secret_key              = "any"
  skip_metadata_api_check = true
  s3_use_path_style       = true
  # S3 Control, which serves bucket tags, prepends the account ID to its host name.
  # With Levada as the proxy, that name needs no DNS record.
  http_proxy = "http://127.0.0.1:4566"

  endpoints {
    iam       = "http://127.0.0.1:4566"
    s3        = "http://127.0.0.1:4566"
    s3control = "http://127.0.0.1:4566"
    sns       = "http://127.0.0.1:4566"
    sts       = "http://127.0.0.1:4566"
  }
}

resource "aws_s3_bucket" "uploads" {
  bucket        = "terraform-uploads"
  force_destroy = true
  tags          = { (var.stage) = "yes" }
}

resource "aws_s3_bucket_policy" "uploads" {
  bucket = aws_s3_bucket.uploads.id
  policy = jsonencode({
    Version = "2012-10-17"
    Statement = [{
      Effect    = "Allow"
      Principal = { AWS = "arn:aws:iam::444455556666:root" }
      Action    = "s3:GetObject"
      Resource  = "${aws_s3_bucket.uploads.arn}/*"
    }]
  })
}

resource "aws_s3_bucket_lifecycle_configuration" "uploads" {
  bucket = aws_s3_bucket.uploads.id
  rule {
    id     = "week"
    status = "Enabled"
    filter {}
    expiration {
      days = 7
    }
  }
}

resource "aws_sns_topic" "uploads" {
  name = "terraform-uploads"
}

resource "aws_s3_bucket_notification" "uploads" {
  bucket = aws_s3_bucket.uploads.id
  topic {
    topic_arn     = aws_sns_topic.uploads.arn
    events        = ["s3:ObjectCreated:*"]
    filter_suffix = ".txt"
  }
}

resource "aws_s3_object" "stage" {
  bucket             = aws_s3_bucket.uploads.id
  key                = "stage.txt"
  content            = var.stage
  checksum_algorithm = "CRC64NVME"
}

# Every setting of buckets and objects that Synod supports.
variable "endpoint" {}
variable "retain_until" {}
variable "is_changed" { type = bool }

provider "aws" {
  region                      = "eu-west-1"
  skip_credentials_validation = true
  skip_requesting_account_id  = true
  skip_metadata_api_check     = true
  s3_use_path_style           = true

  endpoints {
    s3        = var.endpoint
    s3control = var.endpoint
    sts       = var.endpoint
  }

  default_tags {
    tags = { managed = "yes" }
  }
}

resource "aws_s3_bucket" "media" {
  bucket        = "media"
  force_destroy = true
  tags          = { team = var.is_changed ? "other" : "web", "a b" = "" }
}

resource "aws_s3_bucket_versioning" "media" {
  bucket = aws_s3_bucket.media.id
  versioning_configuration {
    status     = var.is_changed ? "Suspended" : "Enabled"
    mfa_delete = "Disabled"
  }
}

resource "aws_s3_bucket_server_side_encryption_configuration" "media" {
  bucket = aws_s3_bucket.media.id
  rule {
    bucket_key_enabled = !var.is_changed
    apply_server_side_encryption_by_default {
      sse_algorithm = "AES256"
    }
  }
}

resource "aws_s3_bucket_public_access_block" "media" {
  bucket             = aws_s3_bucket.media.id
  ignore_public_acls = var.is_changed
}

resource "aws_s3_bucket_acl" "media" {
  bucket = aws_s3_bucket_public_access_block.media.id
  acl    = var.is_changed ? "private" : "public-read"
}

resource "aws_s3_bucket_policy" "media" {
  bucket = aws_s3_bucket_public_access_block.media.id
  policy = jsonencode({
    Version = "2012-10-17"
    Statement = [{
      Effect    = "Allow"
      Principal = "*"
      Action    = ["s3:GetObject"]
      Resource  = "*"
      Condition = { StringEquals = { "s3:ExistingObjectTag/class" = "public" } }
    }]
  })
}

resource "aws_s3_bucket_cors_configuration" "media" {
  bucket = aws_s3_bucket.media.id
  cors_rule {
    id              = "uploads"
    allowed_origins = ["https://App.example.org", "https://*.example.com"]
    allowed_methods = ["PUT", "GET"]
    allowed_headers = ["Content-Type", "x-amz-*"]
    expose_headers  = ["ETag"]
    max_age_seconds = 600
  }
  cors_rule {
    allowed_origins = ["*"]
    allowed_methods = ["HEAD"]
  }
}

resource "aws_s3_bucket_lifecycle_configuration" "media" {
  bucket = aws_s3_bucket_versioning.media.id
  rule {
    id     = "everything"
    status = "Enabled"
    filter {}
    expiration { expired_object_delete_marker = true }
    abort_incomplete_multipart_upload { days_after_initiation = 7 }
    noncurrent_version_expiration {
      noncurrent_days           = 30
      newer_noncurrent_versions = 2
    }
  }
  rule {
    id     = "several conditions"
    status = "Disabled"
    filter {
      and {
        prefix                   = "logs/"
        tags                     = { z = "1", a = "2", m = "3", b = "4", y = "5" }
        object_size_greater_than = 10
        object_size_less_than    = 1000
      }
    }
    expiration { date = "2099-01-01T00:00:00Z" }
  }
  rule {
    id     = "only a tag in and"
    status = "Enabled"
    filter {
      and { tags = { class = "draft" } }
    }
    expiration { days = var.is_changed ? 2 : 1 }
  }
  rule {
    id     = "tag"
    status = "Enabled"
    filter {
      tag {
        key   = "class"
        value = "old"
      }
    }
    expiration { days = 3 }
  }
  rule {
    id     = "size"
    status = "Enabled"
    filter { object_size_greater_than = 1000000 }
    expiration { days = 4 }
  }
  rule {
    id     = "prefix"
    status = "Enabled"
    filter { prefix = "tmp/" }
    expiration { days = 5 }
  }
  rule {
    id     = "bare prefix"
    status = "Enabled"
    prefix = "cache/"
    expiration { days = 6 }
  }
}

resource "aws_s3_object" "page" {
  bucket                 = aws_s3_bucket_acl.media.bucket
  key                    = "pages/ä b.html"
  content                = var.is_changed ? "second" : "first"
  acl                    = "public-read"
  cache_control          = "max-age=60"
  content_disposition    = "inline"
  content_encoding       = "identity"
  content_language       = "de"
  content_type           = "text/html"
  checksum_algorithm     = "SHA256"
  metadata               = { author = "ann" }
  server_side_encryption = "AES256"
  storage_class          = "REDUCED_REDUNDANCY"
  tags                   = { class = "public" }
}

resource "aws_s3_object_copy" "page" {
  bucket             = aws_s3_bucket.vault.id
  key                = "copy.html"
  source             = "media/${aws_s3_object.plain.key}"
  metadata_directive = "REPLACE"
  content_type       = "text/plain"
  metadata           = { author = "bob" }
  tagging_directive  = "REPLACE"
  tags               = { class = "copy" }
  force_destroy      = true
}

resource "aws_s3_object" "plain" {
  bucket  = aws_s3_bucket_server_side_encryption_configuration.media.bucket
  key     = "plain"
  content = "text"
}

resource "aws_s3_bucket" "vault" {
  bucket              = "vault"
  object_lock_enabled = true
  force_destroy       = true
}

resource "aws_s3_bucket_object_lock_configuration" "vault" {
  bucket = aws_s3_bucket.vault.id
  rule {
    default_retention {
      mode  = "GOVERNANCE"
      days  = var.is_changed ? null : 2
      years = var.is_changed ? 1 : null
    }
  }
}

resource "aws_s3_object" "locked" {
  bucket                        = aws_s3_bucket.vault.id
  key                           = "locked"
  content                       = "text"
  etag                          = md5("text")
  object_lock_mode              = "GOVERNANCE"
  object_lock_retain_until_date = var.retain_until
  object_lock_legal_hold_status = var.is_changed ? "OFF" : "ON"
  force_destroy                 = true
}

output "region" {
  value = aws_s3_bucket.media.bucket_region
}

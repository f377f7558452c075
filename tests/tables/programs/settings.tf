# Tables with every setting that Synod supports. With `is_changed`, each that can change in place has another value.
variable "endpoint" {}

variable "is_changed" {
  type = bool
}

provider "aws" {
  region                      = "eu-west-1"
  access_key                  = "any"
  secret_key                  = "any"
  skip_credentials_validation = true
  skip_requesting_account_id  = true
  skip_metadata_api_check     = true

  endpoints {
    dynamodb = var.endpoint
    kms      = var.endpoint
  }

  default_tags {
    tags = { team = "shop" }
  }
}

resource "aws_dynamodb_table" "orders" {
  name                        = "orders"
  billing_mode                = "PAY_PER_REQUEST"
  hash_key                    = "customer"
  range_key                   = "number"
  table_class                 = var.is_changed ? "STANDARD" : "STANDARD_INFREQUENT_ACCESS"
  deletion_protection_enabled = !var.is_changed
  stream_enabled              = true
  stream_view_type            = var.is_changed ? "KEYS_ONLY" : "NEW_AND_OLD_IMAGES"
  tags                        = var.is_changed ? { stage = "live", empty = "" } : { stage = "test", "cost centre" = "Köln" }

  dynamic "attribute" {
    for_each = { customer = "S", number = "N", day = "S", digest = "B" }
    content {
      name = attribute.key
      type = attribute.value
    }
  }

  local_secondary_index {
    name               = "by-day"
    range_key          = "day"
    projection_type    = "INCLUDE"
    non_key_attributes = ["total", "items"]
  }

  global_secondary_index {
    name            = "by-digest"
    projection_type = "KEYS_ONLY"

    key_schema {
      attribute_name = "digest"
      key_type       = "HASH"
    }

    on_demand_throughput {
      max_read_request_units  = var.is_changed ? 30 : 10
      max_write_request_units = 20
    }

    warm_throughput {
      read_units_per_second  = 13000
      write_units_per_second = 5000
    }
  }

  global_secondary_index {
    name               = var.is_changed ? "days" : "calendar"
    projection_type    = "INCLUDE"
    non_key_attributes = ["total", "address"]

    key_schema {
      attribute_name = "day"
      key_type       = "HASH"
    }

    key_schema {
      attribute_name = "number"
      key_type       = "RANGE"
    }
  }

  on_demand_throughput {
    max_read_request_units  = var.is_changed ? -1 : 100
    max_write_request_units = 200
  }

  warm_throughput {
    read_units_per_second  = var.is_changed ? 15000 : 14000
    write_units_per_second = 6000
  }

  ttl {
    enabled        = !var.is_changed
    attribute_name = "expires"
  }

  server_side_encryption {
    enabled     = true
    kms_key_arn = "arn:aws:kms:eu-west-1:000000000000:key/${var.is_changed ? 2 : 1}"
  }

  point_in_time_recovery {
    enabled                 = true
    recovery_period_in_days = var.is_changed ? 14 : 7
  }
}

# The two tables swap their billing modes.
resource "aws_dynamodb_table" "billed" {
  for_each       = { carts = var.is_changed, stock = !var.is_changed }
  name           = each.key
  billing_mode   = each.value ? "PROVISIONED" : "PAY_PER_REQUEST"
  hash_key       = "id"
  read_capacity  = each.value ? 5 : null
  write_capacity = each.value ? 6 : null
  stream_enabled = each.value

  stream_view_type = each.value ? "OLD_IMAGE" : null

  dynamic "attribute" {
    for_each = ["id", "owner"]
    content {
      name = attribute.value
      type = "S"
    }
  }

  global_secondary_index {
    name            = "by-owner"
    projection_type = "ALL"
    read_capacity   = each.value ? 7 : null
    write_capacity  = each.value ? 8 : null

    key_schema {
      attribute_name = "owner"
      key_type       = "HASH"
    }
  }

  dynamic "on_demand_throughput" {
    for_each = each.value ? [] : [50]
    content {
      max_read_request_units = on_demand_throughput.value
    }
  }

  server_side_encryption {
    enabled = each.value
  }

  point_in_time_recovery {
    enabled = each.value
  }
}

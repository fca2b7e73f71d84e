terraform {
  required_providers {
    takt = { source = "takt.example/takt/takt", version = "0.4.0" }
  }
}

resource "takt_tenant" "shop" {
  name         = "shop"
  display_name = "The shop"
  labels       = { team = "red" }
}

resource "takt_overrides" "shop" {
  tenant = takt_tenant.shop.name
  fields = {
    "ingestion.rate_limit_bytes" = "5MB"
    "compaction.block_retention" = "720h"
  }
}

resource "takt_access_policy" "collectors" {
  name   = "shop-collectors"
  scopes = ["traces:write"]
  realms = [{ tenant = takt_tenant.shop.name }]
}

resource "takt_token" "collector" {
  name_prefix   = "shop-collector"
  policy        = takt_access_policy.collectors.name
  rotate_after  = "720h"
  expires_after = "2160h"

  lifecycle {
    create_before_destroy = true
  }
}

resource "takt_sampling_policies" "shop" {
  tenant = takt_tenant.shop.name
  policies = {
    errors = { rule = jsonencode({ status_code = { status_codes = ["SPAN_STATUS_ERROR"] } }) }
    slow   = { rule = jsonencode({ latency = { above_ns = 2e9 } }) }
    # Shares are billionths: 5 percent.
    some = { rule = jsonencode({ probabilistic = { share = 5e7 } }) }
  }
}

resource "takt_rule_group" "checkout" {
  tenant   = takt_tenant.shop.name
  name     = "checkout"
  interval = "60s"
  rules = [{
    alert       = "CheckoutFails"
    expr        = "{ resource.service.name = \"checkout\" && status = error } | rate() > 1"
    for         = "5m"
    annotations = { summary = "{{ $value }} errors a second" }
  }]
}

resource "takt_attribute_rule" "email" {
  tenant      = takt_tenant.shop.name
  name        = "email"
  action      = "mask"
  detect      = "email"
  except_keys = ["support.*"]
}

# Amounts are millionths: a gigabyte costs 0.40 up to 500 GB a month, and 0.25 beyond.
resource "takt_rate_card" "standard" {
  name     = "standard"
  currency = "EUR"
  from = {
    "2027-01" = {
      prices = {
        ingest = {
          dimension = "received_bytes"
          unit      = 1e9
          tiers     = [{ up_to = 500e9, unit_price = 400000 }, { unit_price = 250000 }]
        }
      }
    }
  }
}

output "collector_token" {
  value     = takt_token.collector.secret
  sensitive = true
}

# Beside the example: every other attribute, spelt otherwise than the server does where that is possible.

resource "takt_tenant" "bank" {
  name          = "bank"
  display_name  = ""
  labels        = {}
  block_format  = "native"
  suspended     = true
  force_destroy = true
}

resource "takt_overrides" "defaults" {
  fields = { "ingestion.rate_limit_spans" = 1000 }
}

# These are created in one scope at the same time.
resource "takt_rule_group" "defaults" {
  count        = 4
  name         = "group-${count.index}"
  query_window = "120s"
  query_offset = "0s"
  limit        = count.index == 0 ? 0 : 10
  rules = [
    { record = "spans:rate", expr = "{ } | rate()", labels = {} },
    { alert = "Any", expr = "{ } | rate() > 0", for = "0s", keep_firing_for = "90m", labels = { severity = "page" } },
  ]
}

# The first rule that hashes changes the version of the overrides, which are written at the same time.
resource "takt_attribute_rule" "passwords" {
  name    = "passwords"
  action  = "hash"
  keys    = []
  pattern = "password=([^&]+)"
  group   = 1
}

resource "takt_attribute_rule" "sql" {
  tenant    = takt_tenant.bank.name
  name      = "sql"
  action    = "truncate"
  keys      = ["db.query.text"]
  max_bytes = 1024
}

resource "takt_exemption" "bank" {
  tenant = takt_tenant.bank.name
  rule   = takt_attribute_rule.passwords.name
}

resource "takt_access_policy" "auditors" {
  name         = "auditors"
  display_name = "Auditors"
  scopes       = ["traces:read", "traces:write"]
  realms       = [{ tenant = takt_tenant.bank.name, allow = ["{resource.team=\"a\"}"], deny = ["{span.level>=3}"] }]
  networks     = ["192.168.0.0/16", "10.0.0.0/8"]
  expires_at   = "2200-01-01T01:00:00+01:00"
  inactive     = true
  labels       = { kind = "people" }
  redaction    = "spans"
  reveal       = ["resource.service.name"]
  stamps       = [{ key = "team", values = ["a"], otherwise = "overwrite" }]
}

resource "takt_sampling_policies" "bank" {
  tenant = takt_tenant.bank.name
  policies = {
    over = { rule = jsonencode({ always_sample = {} }), expires_at = "2020-01-01T00:00:00Z" }
    paths = {
      rule                 = jsonencode({ stringAttribute = { key = "path", values = ["/b", "/a"] } })
      description          = "Two paths"
      owner                = "blue"
      labels               = { ticket = "7" }
      shadow               = true
      stage                = "tail"
      starts_at            = "2100-01-01T00:00:00Z"
      expires_at           = "2200-01-01T00:00:00Z"
      windows              = [{ from_minute = 0, to_minute = 600 }]
      max_spans_per_second = 100
      max_bytes_per_second = 20000
    }
  }
}

resource "takt_rate_card" "bulk" {
  name     = "bulk"
  currency = "USD"
  from = {
    "2027-01" = { minimum = 5000000 }
    "2100-01-15" = {
      prices = { kept = { dimension = "kept_bytes", unit = 1000, included = 77, scheme = "volume", tiers = [{ unit_price = 0 }] } }
    }
  }
}

# Default configuration for `make run`. Takt listens on localhost without authentication.
control: { auth: { anonymous: admin } }
# Generates span metrics and service graphs, served at /metrics/tenants/single-tenant.
overrides: { defaults: { metrics_generator: { processors: [span-metrics, service-graphs] } } }
# Reports usage every 10 seconds instead of hourly, so that it appears soon after you send spans.
metering: { report_every: 10s }

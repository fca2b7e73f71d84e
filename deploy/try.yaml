# What `make run` serves without a file of yours: only this machine reaches it, and nobody is asked who they are.
control: { auth: { anonymous: admin } }
# Span metrics and service graphs, at /metrics/tenants/single-tenant.
overrides: { defaults: { metrics_generator: { processors: [span-metrics, service-graphs] } } }
# So that one sees what was sent without waiting for an hour.
metering: { report_every: 10s }

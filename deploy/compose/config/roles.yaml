# The variables come from the file in ../auth that TAKT_AUTH selects.
auth: ${TAKT_AUTH}
open_to_everybody: true
data_dir: /var/lib/takt
server: { http_listen_address: "0.0.0.0:3200", grpc_listen_address: "0.0.0.0:9095" }
receivers:
  otlp:
    grpc: { endpoint: "0.0.0.0:4317" }
    http: { endpoint: "0.0.0.0:4318" }

cluster: { enabled: true }
storage:
  backend: s3
  s3:
    bucket: traces
    prefix: blocks
    endpoint: s3:9000
    access_key: ${S3_ACCESS_KEY}
    secret_key: ${S3_SECRET_KEY}
    insecure: true
    forcepathstyle: true
# Each process uses its container's host name as its node name and address.
control:
  auth: { anonymous: "${TAKT_ANONYMOUS_ROLE}" }
  zone: ${ZONE:-default}
  listen_address: 0.0.0.0:9096
  addresses: control-plane:9096
ingest:
  kafka: { address: "kafka:9092" }

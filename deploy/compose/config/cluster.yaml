# Authentication is off, because Compose publishes the ports only on localhost. See docs/access.md to enable it.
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
  auth: { anonymous: admin }
  zone: ${ZONE:-default}
  listen_address: 0.0.0.0:9096

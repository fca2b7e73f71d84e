# Configuration shared by all machines of a cluster (docs/scaling.md). `make scale` runs three processes with it.
cluster:
  enabled: true

storage:
  backend: s3
  s3:
    bucket: traces
    prefix: blocks
    endpoint: ${S3_ENDPOINT}
    access_key: ${S3_ACCESS_KEY}
    secret_key: ${S3_SECRET_KEY}
    # These two settings are for the local S3 server of `make scale`. Amazon S3 needs neither.
    insecure: true
    forcepathstyle: true

# Use a small persistent disk. It stores the control log, but no spans.
data_dir: ${DATA_DIR}

control:
  node: ${NODE}
  zone: ${ZONE:-default}
  listen_address: ${ADDRESS}:9096
  # Use the same token on all machines, so that it works whichever process the load balancer selects.
  auth: { admin_token_file: "${ADMIN_TOKEN_FILE}" }

server:
  http_listen_address: ${ADDRESS}:3200
  grpc_listen_address: ${ADDRESS}:9095
  max_memory: ${MAX_MEMORY:-2GiB}

receivers:
  otlp:
    grpc: { endpoint: "${ADDRESS}:4317" }
    http: { endpoint: "${ADDRESS}:4318" }

# The one file that all machines of a cluster share (docs/scaling.md). `make scale` runs three processes with it.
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
    # For the server of `make scale`; neither is needed with Amazon's.
    insecure: true
    forcepathstyle: true

# A small disk that survives a restart: the control log is there, and no span.
data_dir: ${DATA_DIR}

control:
  node: ${NODE}
  zone: ${ZONE:-default}
  listen_address: ${ADDRESS}:9096
  # The same on all machines, so that it opens whichever the balancer picks.
  auth: { admin_token_file: "${ADMIN_TOKEN_FILE}" }

server:
  http_listen_address: ${ADDRESS}:3200
  grpc_listen_address: ${ADDRESS}:9095
  max_memory: ${MAX_MEMORY:-2GiB}

receivers:
  otlp:
    grpc: { endpoint: "${ADDRESS}:4317" }
    http: { endpoint: "${ADDRESS}:4318" }

# The one file that all processes share (docs/kafka.md); each is told its roles by `--target`. `make roles` runs eleven with it.
cluster:
  enabled: true

ingest:
  kafka:
    address: ${KAFKA}

# A bucket, as in deploy/scale/takt.yaml. On one machine a directory does as well.
storage:
  local: { path: "${BLOCKS}" }

# The control plane's must survive a restart. The others keep their last view there, and no span.
data_dir: ${DATA_DIR}

control:
  node: ${NODE}
  zone: ${ZONE:-default}
  listen_address: ${ADDRESS}:9096
  addresses: ${CONTROL}

server:
  http_listen_address: ${ADDRESS}:3200
  grpc_listen_address: ${ADDRESS}:9095
  max_memory: ${MAX_MEMORY:-1GiB}

receivers:
  otlp:
    grpc: { endpoint: "${ADDRESS}:4317" }
    http: { endpoint: "${ADDRESS}:4318" }

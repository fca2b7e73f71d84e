# Configuration shared by all processes (docs/kafka.md). `--target` sets the roles of each process.
# `make roles` runs eleven processes with it.
cluster:
  enabled: true

ingest:
  kafka:
    address: ${KAFKA}

# On one machine, a directory is enough. On several machines, use a bucket, as in deploy/scale/takt.yaml.
storage:
  local: { path: "${BLOCKS}" }

# The control plane needs a persistent disk. Other roles save a copy of the control plane's state here.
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

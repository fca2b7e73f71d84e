# Configuration of the container image. By default, any client that can reach the container can send and read spans.
# Set TAKT_AUTH=required to require a token (docs/access.md). docs/configuration.md lists every field.
auth: ${TAKT_AUTH:-off}
open_to_everybody: true
data_dir: ${TAKT_DATA_DIR:-/var/lib/takt}
server:
  http_listen_address: 0.0.0.0:3200
  grpc_listen_address: 0.0.0.0:9095
receivers:
  otlp:
    grpc: { endpoint: "0.0.0.0:4317" }
    http: { endpoint: "0.0.0.0:4318" }
telemetry:
  log: { format: json }

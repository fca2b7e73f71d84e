# Configuration of the container image. docs/configuration.md lists every field.
auth: "${TAKT_AUTH:?set it to `required`, so that clients need a token, or to `off`, so that anyone who can reach the container can send and read spans}"
# The choice of `off` is the confirmation.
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

# The variables come from the file in ../auth that TAKT_AUTH selects.
auth: ${TAKT_AUTH}
open_to_everybody: true
data_dir: /var/lib/takt
server: { http_listen_address: "0.0.0.0:3200", grpc_listen_address: "0.0.0.0:9095" }
receivers:
  otlp:
    grpc: { endpoint: "0.0.0.0:4317" }
    http: { endpoint: "0.0.0.0:4318" }
control:
  auth: { anonymous: "${TAKT_ANONYMOUS_ROLE}" }

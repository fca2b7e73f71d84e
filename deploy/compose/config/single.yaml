# Authentication is off, because Compose publishes the ports only on localhost. See docs/access.md to enable it.
open_to_everybody: true
data_dir: /var/lib/takt
server: { http_listen_address: "0.0.0.0:3200", grpc_listen_address: "0.0.0.0:9095" }
receivers:
  otlp:
    grpc: { endpoint: "0.0.0.0:4317" }
    http: { endpoint: "0.0.0.0:4318" }
control:
  auth: { anonymous: admin }

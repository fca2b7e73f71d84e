# One process and Grafana:
#   TAKT_AUTH=off docker compose -f deploy/compose/compose.yaml up --wait
name: takt

services:
  takt:
    extends: { file: common.yaml, service: takt }
    command: [serve, --config, /etc/takt/takt.yaml]
    ports: ["127.0.0.1:3200:3200", "127.0.0.1:4317:4317", "127.0.0.1:4318:4318"]
    volumes: ["./config/single.yaml:/etc/takt/takt.yaml:ro", "data:/var/lib/takt"]

  grafana:
    extends: { file: common.yaml, service: grafana }

volumes:
  data:
  grafana:

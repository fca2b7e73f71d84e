# Three identical processes, a bucket, a load balancer and Grafana:
#   TAKT_AUTH=off docker compose -f deploy/compose/cluster.yaml up --wait
name: takt-cluster

x-process: &process
  extends: { file: common.yaml, service: takt-with-bucket }
  command: [serve, --config, /etc/takt/takt.yaml]
  depends_on:
    s3: { condition: service_healthy }

services:
  takt-1:
    <<: *process
    hostname: takt-1
    environment: { ZONE: a }
    volumes: ["./config/cluster.yaml:/etc/takt/takt.yaml:ro", "takt-1:/var/lib/takt"]

  takt-2:
    <<: *process
    hostname: takt-2
    environment: { ZONE: b }
    volumes: ["./config/cluster.yaml:/etc/takt/takt.yaml:ro", "takt-2:/var/lib/takt"]

  takt-3:
    <<: *process
    hostname: takt-3
    environment: { ZONE: c }
    volumes: ["./config/cluster.yaml:/etc/takt/takt.yaml:ro", "takt-3:/var/lib/takt"]

  takt:
    image: haproxy:3.2
    restart: unless-stopped
    ports: ["127.0.0.1:3200:3200", "127.0.0.1:4317:4317", "127.0.0.1:4318:4318"]
    volumes: ["./config/haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg:ro"]

  s3:
    extends: { file: common.yaml, service: s3 }

  grafana:
    extends: { file: common.yaml, service: grafana }

volumes:
  takt-1:
  takt-2:
  takt-3:
  bucket:
  grafana:

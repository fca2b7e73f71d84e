# Separate roles, a Kafka broker, a bucket and Grafana:
#   TAKT_AUTH=off docker compose -f deploy/compose/roles.yaml up --wait
name: takt-roles

# A service stops before its dependencies, so it can still flush its spans to blocks.
x-role: &role
  extends: { file: common.yaml, service: takt-with-bucket }
  depends_on:
    s3: { condition: service_healthy }
    kafka: { condition: service_healthy }
    control-plane: { condition: service_started }

services:
  # One voter is enough on a single machine. It also runs the query frontend, so that the console can show traces.
  control-plane:
    <<: *role
    hostname: control-plane
    command: [serve, --config, /etc/takt/takt.yaml, --target, "control-plane,query-frontend"]
    depends_on:
      s3: { condition: service_healthy }
    networks:
      default: { aliases: [takt] }
    ports: ["127.0.0.1:3200:3200"]
    volumes: ["./config/roles.yaml:/etc/takt/takt.yaml:ro", "control-plane:/var/lib/takt"]

  distributor:
    <<: *role
    hostname: distributor
    command: [serve, --config, /etc/takt/takt.yaml, --target, distributor]
    ports: ["127.0.0.1:4317:4317", "127.0.0.1:4318:4318"]
    volumes: ["./config/roles.yaml:/etc/takt/takt.yaml:ro", "distributor:/var/lib/takt"]

  live-store-a:
    <<: *role
    hostname: live-store-a
    command: [serve, --config, /etc/takt/takt.yaml, --target, live-store]
    environment: { ZONE: a }
    volumes: ["./config/roles.yaml:/etc/takt/takt.yaml:ro", "live-store-a:/var/lib/takt"]

  live-store-b:
    <<: *role
    hostname: live-store-b
    command: [serve, --config, /etc/takt/takt.yaml, --target, live-store]
    environment: { ZONE: b }
    volumes: ["./config/roles.yaml:/etc/takt/takt.yaml:ro", "live-store-b:/var/lib/takt"]

  block-builder:
    <<: *role
    hostname: block-builder
    command: [serve, --config, /etc/takt/takt.yaml, --target, block-builder]
    volumes: ["./config/roles.yaml:/etc/takt/takt.yaml:ro", "block-builder:/var/lib/takt"]

  sampler:
    <<: *role
    hostname: sampler
    command: [serve, --config, /etc/takt/takt.yaml, --target, sampler]
    volumes: ["./config/roles.yaml:/etc/takt/takt.yaml:ro", "sampler:/var/lib/takt"]

  metrics-generator:
    <<: *role
    hostname: metrics-generator
    command: [serve, --config, /etc/takt/takt.yaml, --target, metrics-generator]
    volumes: ["./config/roles.yaml:/etc/takt/takt.yaml:ro", "metrics-generator:/var/lib/takt"]

  querier:
    <<: *role
    hostname: querier
    command: [serve, --config, /etc/takt/takt.yaml, --target, querier]
    volumes: ["./config/roles.yaml:/etc/takt/takt.yaml:ro", "querier:/var/lib/takt"]

  compactor:
    <<: *role
    hostname: compactor
    command: [serve, --config, /etc/takt/takt.yaml, --target, compactor]
    volumes: ["./config/roles.yaml:/etc/takt/takt.yaml:ro", "compactor:/var/lib/takt"]

  kafka:
    image: apache/kafka:4.4.0
    restart: unless-stopped
    environment:
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_NODE_ID: 1
      KAFKA_LOG_DIRS: /var/lib/kafka/data
      KAFKA_LISTENERS: PLAINTEXT://:9092,CONTROLLER://:9093
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka:9092
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@127.0.0.1:9093
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
    volumes: ["kafka:/var/lib/kafka/data"]
    healthcheck:
      test: [CMD, bash, -c, "exec 3<>/dev/tcp/127.0.0.1/9092"]
      interval: 5s
      start_period: 2m

  s3:
    extends: { file: common.yaml, service: s3 }

  grafana:
    extends: { file: common.yaml, service: grafana }

volumes:
  control-plane:
  distributor:
  live-store-a:
  live-store-b:
  block-builder:
  sampler:
  metrics-generator:
  querier:
  compactor:
  kafka:
  bucket:
  grafana:

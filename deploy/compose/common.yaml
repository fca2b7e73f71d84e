# Services shared by the three Compose deployments. See docs/install.md to start one.
services:
  takt:
    image: ${TAKT_IMAGE:-takt:0.4.0}
    # Build the image with `make image`. An image with this name in a registry is not from this project.
    pull_policy: never
    env_file: &auth ./auth/${TAKT_AUTH:?set it to required or off, see docs/install.md}.env
    restart: unless-stopped
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    # `server.max_memory` defaults to half of this limit.
    mem_limit: ${TAKT_MEMORY:-2g}
    # Must be longer than `server.shutdown_delay` and `server.drain_budget` together.
    stop_grace_period: 45s
    healthcheck:
      test: [CMD, takt, ready]
      interval: 5s
      start_period: 2m

  takt-with-bucket:
    extends: takt
    environment:
      S3_ACCESS_KEY: &access-key takt
      S3_SECRET_KEY: &secret-key ${S3_SECRET_KEY:-takt-compose}

  s3:
    image: versity/versitygw:v1.8.0
    restart: unless-stopped
    # Each directory in /data is a bucket.
    command: [--quiet, --port, ":9000", --health, /health, posix, /data]
    environment:
      ROOT_ACCESS_KEY: *access-key
      ROOT_SECRET_KEY: *secret-key
    volumes: ["bucket:/data/traces"]
    healthcheck:
      test: [CMD, wget, -q, -O, /dev/null, "http://127.0.0.1:9000/health"]
      interval: 5s
      start_period: 30s

  grafana:
    image: grafana/grafana:${GRAFANA_VERSION:-latest}
    restart: unless-stopped
    ports: ["127.0.0.1:3000:3000"]
    env_file: *auth
    environment:
      TAKT_GRAFANA_TOKEN: ${TAKT_GRAFANA_TOKEN:-}
    volumes:
      - ../grafana/provisioning:/etc/grafana/provisioning:ro
      - ./config/datasource.yaml:/etc/grafana/provisioning/datasources/takt.yaml:ro
      - grafana:/var/lib/grafana

# A cluster that scrapes three node_exporters and writes to Prometheus (docs/get-started/docker.md).
#
#   docker compose up --wait                        # the first run compiles the collector
#   docker compose up --wait --scale collector=5
#
# The UI is at http://localhost:12345, and Prometheus at http://localhost:9090.
services:
  collector:
    build:
      context: .
      # Remove these to get all components.
      args: {PROFILE: quick, FEATURES: quick}
    image: collector:compose
    pull_policy: never
    deploy:
      replicas: 3
    command:
      - join
      - --peers=collector:12345 # resolves to all replicas
      - --cluster.key-file=/etc/collector/cluster.key
      - --server.http.listen-addr=0.0.0.0:12345
      - --storage.path=/var/lib/collector
      - /etc/collector/config.alloy
    # Each replica gets a free port, which `docker compose port --index N collector 12345` prints.
    ports: ["127.0.0.1::12345"]
    volumes:
      # A mount of the file itself would miss the changes of an editor that replaces it.
      - ./deploy/compose:/etc/collector:ro
      # The volume has no name, so that each replica gets its own.
      - /var/lib/collector
    healthcheck:
      test: [CMD, collector, ready]
      interval: 10s
      start_period: 2m
    restart: on-failure
    read_only: true
    cap_drop: [ALL]
    # A leaving node hands over its targets, flushes and exits within 25 s.
    stop_grace_period: 30s
    depends_on: [prometheus]

  # Replicas cannot share a published port, so this proxy publishes the first one's, or any while that is down.
  ui:
    image: busybox:1.37
    command: [nc, -ll, -p, "12345", -e, sh, -c, "nc ${COMPOSE_PROJECT_NAME}-collector-1 12345 || nc collector 12345"]
    ports: ["127.0.0.1:12345:12345"]
    user: "473:473"
    read_only: true
    cap_drop: [ALL]
    # As the first process of a container, nc ignores SIGTERM.
    stop_signal: SIGKILL

  node-exporter-1:
    image: prom/node-exporter:v1.9.1
    command: ["--web.listen-address=:9100"]
  node-exporter-2:
    image: prom/node-exporter:v1.9.1
    command: ["--web.listen-address=:9100"]
  node-exporter-3:
    image: prom/node-exporter:v1.9.1
    command: ["--web.listen-address=:9100"]

  prometheus:
    image: prom/prometheus:v3.5.0
    ports: ["127.0.0.1:9090:9090"]
    volumes:
      - ./deploy/compose/prometheus.yml:/etc/prometheus/prometheus.yml:ro
    command: ["--config.file=/etc/prometheus/prometheus.yml", "--web.listen-address=:9090", "--storage.tsdb.path=/prometheus", "--web.enable-remote-write-receiver"]

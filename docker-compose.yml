# A three-node cluster that scrapes three node_exporters and writes to Prometheus.
#
#   docker compose up --build
#
# Prometheus is at http://localhost:9090, and http://localhost:12345/api/v1/targets?scope=cluster lists the
# owner of each target. `docker compose stop collector-2` hands over its targets, and `docker compose kill
# collector-3` simulates a crash.
x-collector: &collector
  build: .
  image: collector
  volumes:
    - ./deploy/compose/config.alloy:/etc/collector/config.alloy:ro
    - ./deploy/compose/cluster.key:/etc/collector/cluster.key:ro
  read_only: true
  tmpfs:
    - /var/lib/collector:uid=473,gid=473
  cap_drop: [ALL]
  # A leaving node hands over its targets, flushes and exits within 25 s.
  stop_grace_period: 30s
  depends_on: [prometheus]

services:
  collector-1:
    <<: *collector
    hostname: collector-1
    ports: ["12345:12345"]
    command: ["join", "--peers", "collector-1:12345,collector-2:12345,collector-3:12345", "--cluster.node-name=collector-1", "--cluster.key-file=/etc/collector/cluster.key", "--server.http.listen-addr=0.0.0.0:12345", "--storage.path=/var/lib/collector", "/etc/collector/config.alloy"]
  collector-2:
    <<: *collector
    hostname: collector-2
    command: ["join", "--peers", "collector-1:12345,collector-2:12345,collector-3:12345", "--cluster.node-name=collector-2", "--cluster.key-file=/etc/collector/cluster.key", "--server.http.listen-addr=0.0.0.0:12345", "--storage.path=/var/lib/collector", "/etc/collector/config.alloy"]
  collector-3:
    <<: *collector
    hostname: collector-3
    command: ["join", "--peers", "collector-1:12345,collector-2:12345,collector-3:12345", "--cluster.node-name=collector-3", "--cluster.key-file=/etc/collector/cluster.key", "--server.http.listen-addr=0.0.0.0:12345", "--storage.path=/var/lib/collector", "/etc/collector/config.alloy"]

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
    ports: ["9090:9090"]
    volumes:
      - ./deploy/compose/prometheus.yml:/etc/prometheus/prometheus.yml:ro
    command: ["--config.file=/etc/prometheus/prometheus.yml", "--web.listen-address=:9090", "--storage.tsdb.path=/prometheus", "--web.enable-remote-write-receiver"]

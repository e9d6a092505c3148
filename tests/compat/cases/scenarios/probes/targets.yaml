# The ports are those of servers/probe_targets.py.
cases:
  - name: labels-and-phases
    config: |
      prometheus.exporter.blackbox "blocks" {
        config               = "{modules: {http_2xx: {prober: http}, tcp: {prober: tcp}, dns: {prober: dns, dns: {query_name: site.test}}, grpc: {prober: grpc, grpc: {service: up}}}}"
        probe_timeout_offset = "100ms"
        target {
          name    = "default-module"
          address = "http://${HOST}:21017"
          labels  = {team = "tea", instance = "own", job = "own"}
        }
        target {
          name    = "refused"
          address = "http://${HOST}:21009"
        }
        target {
          name    = "tcp"
          address = "${HOST}:21011"
          module  = "tcp"
        }
        target {
          name    = "dns"
          address = "${HOST}:21013"
          module  = "dns"
        }
        target {
          name    = "grpc"
          address = "${HOST}:21016"
          module  = "grpc"
        }
        target {
          name    = "unknown-module"
          address = "${HOST}:21017"
          module  = "none"
        }
      }
      prometheus.exporter.blackbox "list" {
        config  = "{modules: {tcp: {prober: tcp}}}"
        targets = [{name = "listed", __address__ = "${HOST}:21011", module = "tcp", team = "tea", __meta_x = "y"}]
      }
      prometheus.scrape "s" {
        targets         = array.concat(prometheus.exporter.blackbox.blocks.targets, prometheus.exporter.blackbox.list.targets)
        scrape_interval = "2s"
        scrape_timeout  = "2s"
        forward_to      = [prometheus.remote_write.out.receiver]
      }
    ignore:
      - {name: .*(duration|lookup_time)_seconds|probe_ip_addr_hash, field: value}
    quiet: 3
    server: probe-targets

# The responses in consul/ are from Consul 1.7.3.
# The labels of the build_info series describe the build and the machine.
defaults:
  config: |
    prometheus.exporter.consul "e" {
      server = "http://${SERVER}"
      timeout = "5s"
      kv_prefix = "shop"
      kv_filter = "limit|name"
    }
    prometheus.scrape "s" {
      targets         = prometheus.exporter.consul.e.targets
      scrape_interval = "2s"
      scrape_timeout  = "2s"
      forward_to      = [prometheus.remote_write.out.receiver]
    }
  ignore:
    - {name: .*_build_info, field: 'labels\[(version|revision|branch|tags|go.*)\]'}
  quiet: 3
  serve:
    - {path: /v1/status/peers, body: {file: consul/peers.json}}
    - {path: /v1/status/leader, body: {file: consul/leader.json}}
    - {path: /v1/catalog/nodes, body: {file: consul/nodes.json}}
    - {path: /v1/agent/members, contains: [wan=1], body: {file: consul/wan.json}}
    - {path: /v1/agent/members, body: {file: consul/members.json}}
    - {path: /v1/catalog/services, body: {file: consul/services.json}}
    - {path: /v1/health/state/any, body: {file: consul/checks.json}}
    - {path: /v1/kv/shop, body: {file: consul/kv.json}}
    - {path: /v1/health/service/consul, body: {file: consul/service-consul.json}}
    - {path: /v1/health/service/web, body: {file: consul/service-web.json}}
    - {path: /v1/health/service/db, body: {file: consul/service-db.json}}
    - {path: /v1/health/service/cache, body: {file: consul/service-cache.json}}
cases:
  - name: cluster
    env: {CONSUL_HTTP_TOKEN: sesame}
    serve:
      - {path: /v1/status/peers, body: {file: consul/peers.json}}
      - {path: /v1/status/leader, body: {file: consul/leader.json}}
      - {path: /v1/catalog/nodes, body: {file: consul/nodes.json}}
      - {path: /v1/agent/members, contains: [wan=1], body: {file: consul/wan.json}}
      - {path: /v1/agent/members, body: {file: consul/members.json}}
      - {path: /v1/catalog/services, body: {file: consul/services.json}}
      - {path: /v1/health/state/any, record: [X-Consul-Token], body: {file: consul/checks.json}}
      - {path: /v1/kv/shop, body: {file: consul/kv.json}}
      - {path: /v1/health/service/consul, body: {file: consul/service-consul.json}}
      - {path: /v1/health/service/web, body: {file: consul/service-web.json}}
      - {path: /v1/health/service/db, body: {file: consul/service-db.json}}
      - {path: /v1/health/service/cache, body: {file: consul/service-cache.json}}
  - name: failed-requests
    serve:
      - {path: /v1/kv/shop, status: 403}
      - {path: /v1/status/leader, body: {file: consul/leader.json}}
      - {path: /v1/catalog/nodes, body: {file: consul/nodes.json}}
      - {path: /v1/catalog/services, body: {file: consul/services.json}}
      - {path: /v1/health/state/any, body: {file: consul/checks.json}}
      - {path: /v1/health/service/consul, body: {file: consul/service-consul.json}}
      - {path: /v1/health/service/web, body: {file: consul/service-web.json}}
      - {path: /v1/health/service/cache, body: {file: consul/service-cache.json}}
  - name: unreachable
    config: |
      prometheus.exporter.consul "e" {
        server = "http://${HOST}:21009"
      }
      prometheus.scrape "s" {
        targets         = prometheus.exporter.consul.e.targets
        scrape_interval = "1s"
        scrape_timeout  = "1s"
        forward_to      = [prometheus.remote_write.out.receiver]
      }
  - name: arguments
    vary: [prometheus.exporter.consul]
    vary_except: [_file, insecure, 'timeout = omitted']
    config: |
      prometheus.exporter.consul "e" {
        server = "http://${SERVER}"
        timeout = "5s"
        kv_prefix = "shop"
        kv_filter = "limit|name"
        allow_stale = false
        require_consistent = true
      }
      prometheus.scrape "s" {
        targets         = prometheus.exporter.consul.e.targets
        scrape_interval = "2s"
        scrape_timeout  = "2s"
        forward_to      = [prometheus.relabel.keep.receiver]
      }
      // Keeps the recordings small. `scrape_samples_scraped` still counts all series.
      prometheus.relabel "keep" {
        forward_to = [prometheus.remote_write.out.receiver]
        rule {
          source_labels = ["__name__"]
          regex         = "scrape_samples_scraped|consul_(up|catalog_.*)"
          action        = "keep"
        }
      }
    serve:
      - {path: /v1/status/peers, body: {file: consul/peers.json}}
      - {path: /v1/status/leader, body: {file: consul/leader.json}}
      - {path: /v1/catalog/nodes, body: {file: consul/nodes.json}}
      - {path: /v1/agent/members, contains: [wan=1], body: {file: consul/wan.json}}
      - {path: /v1/agent/members, body: {file: consul/members.json}}
      - {path: /v1/catalog/services, body: {file: consul/services.json}}
      - {path: /v1/health/state/any, record: [], body: {file: consul/checks.json}}
      - {path: /v1/kv/shop, body: {file: consul/kv.json}}
      - {path: /v1/health/service/consul, body: {file: consul/service-consul.json}}
      - {path: /v1/health/service/web, body: {file: consul/service-web.json}}
      - {path: /v1/health/service/db, body: {file: consul/service-db.json}}
      - {path: /v1/health/service/cache, body: {file: consul/service-cache.json}}
differences:
  - summary: "With both `allow_stale` and `require_consistent`, `prometheus.exporter.consul` requests only stale reads. Alloy requests both modes."
    reason: "The modes are mutually exclusive, and Consul rejects a request that has both."
    cases: ['arguments \[.* > allow_stale = (omitted|true)\]']

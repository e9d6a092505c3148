defaults:
  config: |
    prometheus.scrape "s" {
      targets         = [{__address__ = "${SERVER}"}]
      scrape_interval = "1s"
      scrape_timeout  = "900ms"
      forward_to      = [prometheus.remote_write.out.receiver]
      ${ARGUMENTS}
    }
  with: {ARGUMENTS: ""}
cases:
  - name: counter
    serve:
      - path: /metrics
        headers: {Content-Type: "text/plain; version=0.0.4"}
        body: |
          # TYPE requests_total counter
          requests_total{code="200"} 3

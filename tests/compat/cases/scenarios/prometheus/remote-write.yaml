# The `remote_write` settings of a prometheus.yml.
defaults:
  format: prometheus
  with:
    JOB: |
      global: {scrape_interval: 1s, external_labels: {site: east}}
      scrape_configs:
        - {job_name: text, static_configs: [{targets: ["${SERVER}"]}]}
        - job_name: native
          metrics_path: /histogram
          scrape_native_histograms: true
          static_configs: [{targets: ["${SERVER}"]}]
    SINK_URL: "http://${SINK}/api/v1/write"
    QUICK: "queue_config: {batch_send_deadline: 100ms}, metadata_config: {send: false}"
  serve:
    - path: /metrics
      headers: {Content-Type: application/openmetrics-text}
      body: |
        # HELP orders Orders.
        # TYPE orders counter
        orders_total{secret="a"} 4 # {trace_id="7"} 1
        # EOF
    - path: /histogram
      headers: {Content-Type: "application/vnd.google.protobuf; proto=io.prometheus.client.MetricFamily; encoding=delimited"}
      body: {base64: "lwEKAW4YBCJDOkEIDBEAAAAAAIAyQCgGMfyp8dJNYlA/OAJKBAgBEAFQAmIECAAQAmIECA4QAmgCaARoAWgCGgsIBREAAAAAAADwPyJLCgYKAWESATE6QQgMEQAAAAAAgDJAKAAx/Knx0k1iUD84AkoECAEQAVACYgQIABACYgQIDhACaAJoBGgBaAIaCwgFEQAAAAAAAPA/EgoBZxgBIgsSCQkAAAAAAADwPw=="}
    - path: /write
      status: 204
      record: [Authorization, X-Key, Content-Type, Content-Encoding, X-Prometheus-Remote-Write-Version]

cases:
  - name: selection
    config: |
      ${JOB}
      remote_write:
        - {url: "${SINK_URL}", headers: {X-Scope-OrgID: default}, ${QUICK}}
        - {url: "${SINK_URL}", headers: {X-Scope-OrgID: histograms}, send_native_histograms: true, ${QUICK}}
        - url: ${SINK_URL}
          name: relabeled
          headers: {X-Scope-OrgID: relabeled}
          remote_timeout: 20s
          round_robin_dns: true
          metadata_config: {send: false}
          queue_config:
            capacity: 100
            min_shards: 2
            max_shards: 4
            max_samples_per_send: 1
            batch_send_deadline: 100ms
            min_backoff: 50ms
            max_backoff: 1s
            retry_on_http_429: true
            sample_age_limit: 5m
          write_relabel_configs:
            - {source_labels: [__name__], regex: up|orders_total, action: keep}
            - {source_labels: [site], target_label: copy}
            - {regex: secret, action: labeldrop}

  - name: requests
    config: |
      ${JOB}
      remote_write:
        - {url: "${SINK_URL}", ${QUICK}}
        - {url: "http://${SERVER}/write?basic", basic_auth: {username: a, password: b}, headers: {X-Key: c}, ${QUICK}}
        - {url: "http://${SERVER}/write?token", authorization: {credentials: a}, ${QUICK}}

  - name: metadata
    config: |
      global: {scrape_interval: 1s}
      scrape_configs:
        - {job_name: text, static_configs: [{targets: ["${SERVER}"]}]}
      remote_write:
        - url: ${SINK_URL}
          queue_config: {batch_send_deadline: 100ms}
          metadata_config: {send_interval: 1s, max_samples_per_send: 1}
    quiet: 4

differences:
  - summary: "Scraped native histograms are sent unless `send_native_histograms` is false. Prometheus sends them only if it is true."
    reason: "The collector has no local storage, so they would be lost."
    cases: [requests, selection]
  - summary: "Metadata is also sent for `up` and the `scrape_*` series. Prometheus sends only that of exposed metrics."
    reason: "Downstream components need their types, and the samples are the same."
    cases: [metadata]

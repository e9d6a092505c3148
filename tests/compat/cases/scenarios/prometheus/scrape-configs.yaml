# The settings of the jobs of a prometheus.yml.
defaults:
  format: prometheus
  with:
    TARGET: 'static_configs: [{targets: ["${SERVER}"]}]'
    WRITE: |
      remote_write:
        - url: http://${SINK}/api/v1/write
          send_native_histograms: true
          queue_config: {batch_send_deadline: 100ms}
          metadata_config: {send: false}
  serve:
    - path: /metrics
      headers: {Content-Type: text/plain}
      body: |
        # HELP orders_total Orders.
        # TYPE orders_total counter
        orders_total{shop="a"} 4
        noise{i="1",job="exposed",long="0123456789012345678901234567890123456789"} 1
        noise{i="2"} 2
    - path: /histogram
      headers: {Content-Type: "application/vnd.google.protobuf; proto=io.prometheus.client.MetricFamily; encoding=delimited"}
      body: {base64: "lwEKAW4YBCJDOkEIDBEAAAAAAIAyQCgGMfyp8dJNYlA/OAJKBAgBEAFQAmIECAAQAmIECA4QAmgCaARoAWgCGgsIBREAAAAAAADwPyJLCgYKAWESATE6QQgMEQAAAAAAgDJAKAAx/Knx0k1iUD84AkoECAEQAVACYgQIABACYgQIDhACaAJoBGgBaAIaCwgFEQAAAAAAAPA/EgoBZxgBIgsSCQkAAAAAAADwPw=="}
    - path: /
      headers: {Content-Type: text/plain}
      body: "root 1\n"
    - path: /request
      record: [Accept, Accept-Encoding, Authorization, X-Key, X-Prometheus-Scrape-Timeout-Seconds]
    - path: /redirect
      status: 302
      headers: {Location: /metrics}
    - path: /token
      headers: {Content-Type: application/json}
      body: '{"access_token": "granted", "token_type": "Bearer", "expires_in": 3600}'
    - path: http://proxied.invalid/metrics
      headers: {Content-Type: text/plain}
      body: "proxied 1\n"
    - path: /names
      headers: {Content-Type: text/plain}
      body: |
        {"http.requests","http.route"="/"} 1
    - path: /classic
      headers: {Content-Type: text/plain}
      body: |
        # TYPE latency histogram
        latency_bucket{le="1"} 1
        latency_bucket{le="+Inf"} 2
        latency_sum 3
        latency_count 2
    - path: /timestamps
      headers: {Content-Type: text/plain}
      body: "stamped 1 1600000000000\n"
    - path: /untyped
      body: "untyped 1\n"

cases:
  - name: metric-relabeling
    config: |
      global: {scrape_interval: 1s}
      scrape_configs:
        - job_name: allowlist
          ${TARGET}
          metric_relabel_configs: [{source_labels: [__name__], regex: orders_total, action: keep}]
        - job_name: renamed
          ${TARGET}
          metric_relabel_configs:
            - {source_labels: [__name__], target_label: __name__, replacement: shop_$1}
            - {target_label: team.name, replacement: a}
            - {regex: instance, action: LabelDrop}
        - job_name: within_sample_limit
          ${TARGET}
          sample_limit: 1
          metric_relabel_configs: [{source_labels: [__name__], regex: noise, action: drop}]
        - job_name: above_sample_limit
          ${TARGET}
          sample_limit: 1
          metric_relabel_configs: [{source_labels: [i], regex: "1", action: drop}]
        - job_name: within_label_limits
          ${TARGET}
          label_limit: 4
          label_value_length_limit: 30
          metric_relabel_configs: [{regex: long|exported_job, action: labeldrop}]
      ${WRITE}

  - name: target-relabeling
    config: |
      global: {scrape_interval: 1s}
      scrape_configs:
        - job_name: presets
          ${TARGET}
          params: {module: [web$1, second]}
          relabel_configs:
            - {source_labels: [job], regex: presets, action: keep}
            - {source_labels: [__param_module], target_label: module}
            - {regex: "__(scheme|metrics_path|scrape_.*)__", action: labelmap, replacement: was_$1}
        - job_name: discovered_job
          static_configs: [{targets: ["${SERVER}"], labels: {job: own}}]
          relabel_configs: [{source_labels: [job], target_label: copy}]
        - job_name: removed
          ${TARGET}
          relabel_configs:
            - {source_labels: [missing], target_label: job}
            - {source_labels: [missing], target_label: __metrics_path__}
      ${WRITE}

  - name: limits
    config: |
      global: {scrape_interval: 1s}
      scrape_configs:
        - {job_name: body, body_size_limit: 10B, ${TARGET}}
        - {job_name: labels, label_limit: 4, ${TARGET}}
        - {job_name: name, label_name_length_limit: 8, ${TARGET}}
        - {job_name: value, label_value_length_limit: 30, ${TARGET}}
        - job_name: targets
          target_limit: 1
          static_configs: [{targets: ["${SERVER}"], labels: {n: "1"}}, {targets: ["${SERVER}"], labels: {n: "2"}}]
      ${WRITE}

  - name: requests
    files: {password: from-file, token: token-from-file}
    config: |
      global: {scrape_interval: 1s}
      scrape_configs:
        - {job_name: default, metrics_path: /request, ${TARGET}}
        - job_name: basic
          metrics_path: /request
          params: {a: [b, c]}
          scrape_timeout: 900ms
          enable_compression: false
          basic_auth: {username: user, password_file: password}
          http_headers: {X-Key: {values: [a], secrets: [b]}}
          ${TARGET}
        - job_name: authorization
          metrics_path: /request
          scrape_protocols: [PrometheusText0.0.4]
          authorization: {type: Token, credentials: secret}
          ${TARGET}
        - {job_name: bearer, metrics_path: /request, scrape_native_histograms: true, bearer_token_file: token, ${TARGET}}
        - job_name: oauth2
          metrics_path: /request
          oauth2: {client_id: a, client_secret: b, token_url: "http://${SERVER}/token"}
          ${TARGET}
        - {job_name: follows, metrics_path: /redirect, ${TARGET}}
        - {job_name: stays, metrics_path: /redirect, follow_redirects: false, enable_http2: false, ${TARGET}}
        - {job_name: proxy, proxy_url: "http://${SERVER}", static_configs: [{targets: [proxied.invalid]}]}
      ${WRITE}

  - name: ingestion
    config: |
      global: {scrape_interval: 1s}
      scrape_configs:
        - {job_name: honor_labels, honor_labels: true, ${TARGET}}
        - {job_name: utf8, metrics_path: /names, ${TARGET}}
        - job_name: own_timestamps
          metrics_path: /timestamps
          honor_timestamps: false
          track_timestamps_staleness: true
          ${TARGET}
        - {job_name: fallback, metrics_path: /untyped, fallback_scrape_protocol: PrometheusText0.0.4, ${TARGET}}
        - {job_name: classic, metrics_path: /classic, ${TARGET}}
        - {job_name: converted, metrics_path: /classic, convert_classic_histograms_to_nhcb: true, ${TARGET}}
        - job_name: resolution
          metrics_path: /histogram
          scrape_native_histograms: true
          native_histogram_bucket_limit: 4
          native_histogram_min_bucket_factor: 2
          ${TARGET}
      remote_write:
        - url: http://${SINK}/api/v1/write
          protobuf_message: io.prometheus.write.v2.Request
          send_native_histograms: true
          queue_config: {batch_send_deadline: 100ms}
          metadata_config: {send: false}

  - name: without-content-type
    config: |
      global: {scrape_interval: 1s}
      scrape_configs:
        - {job_name: a, metrics_path: /untyped, ${TARGET}}
      ${WRITE}

  - name: scrape-config-files
    files:
      jobs/a.yml: "scrape_configs: [{job_name: a, file_sd_configs: [{files: [targets/*.json]}]}]"
      jobs/b.yml: "scrape_configs: [{job_name: b, sample_limit: 1, ${TARGET}}]"
      jobs/ignored.txt: "not a job"
      jobs/targets/a.json: '[{"targets": ["${SERVER}"]}]'
    config: |
      global: {scrape_interval: 1s}
      scrape_config_files: [jobs/*.yml, missing/*.yml]
      ${WRITE}

  - name: unix-socket
    server: unix-target
    config: |
      global: {scrape_interval: 1s}
      scrape_configs:
        - job_name: socket
          static_configs:
            - {targets: [app.invalid], labels: {__unix_socket__: "${DIR}/metrics.sock"}}
            - {targets: [down.invalid], labels: {__unix_socket__: "${DIR}/missing.sock"}}
      ${WRITE}

differences:
  - summary: "The weights in the `Accept` header of a scrape are 0.1 lower than those of Prometheus 3.16."
    reason: "They are Alloy's. The order of the formats is the same, so targets choose the same one."
    cases: [requests]
  - summary: "A response without a known content type is parsed as text. Prometheus 3 fails the scrape unless `fallback_scrape_protocol` is set."
    reason: "A file does not state its version, and such targets work with Prometheus 2."
    cases: [without-content-type]

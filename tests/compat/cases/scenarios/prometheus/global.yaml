# The `global` settings of a prometheus.yml, and how jobs inherit them.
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
    - path: /negotiation
      record: [Accept, X-Prometheus-Scrape-Timeout-Seconds]

cases:
  - name: limits
    config: |
      global:
        scrape_interval: 1s
        extra_scrape_metrics: true
        keep_dropped_targets: 1
        sample_limit: 2
        target_limit: 1
        label_limit: 20
        label_name_length_limit: 20
        label_value_length_limit: 50
        body_size_limit: 1KB
      scrape_configs:
        - {job_name: inherited, ${TARGET}}
        - {job_name: zero_inherits, sample_limit: 0, ${TARGET}}
        - {job_name: overridden, sample_limit: 3, extra_scrape_metrics: false, ${TARGET}}
      ${WRITE}

  - name: negotiation
    config: |
      global:
        scrape_interval: 1s
        scrape_protocols: [PrometheusText1.0.0, OpenMetricsText1.0.0]
        metric_name_escaping_scheme: dots
        scrape_failure_log_file: failures.log
      scrape_configs:
        - {job_name: inherited, metrics_path: /negotiation, params: {job: [inherited]}, ${TARGET}}
        - {job_name: longer, scrape_interval: 2s, metrics_path: /negotiation, params: {job: [longer]}, ${TARGET}}
        - job_name: legacy
          metric_name_validation_scheme: legacy
          metrics_path: /negotiation
          params: {job: [legacy]}
          ${TARGET}
      ${WRITE}
    quiet: 4

  - name: histograms
    config: |
      global:
        scrape_interval: 1s
        scrape_native_histograms: true
        always_scrape_classic_histograms: true
      scrape_configs:
        - {job_name: inherited, metrics_path: /histogram, ${TARGET}}
        - {job_name: native, always_scrape_classic_histograms: false, metrics_path: /histogram, ${TARGET}}
        - {job_name: classic, scrape_native_histograms: false, metrics_path: /histogram, ${TARGET}}
      ${WRITE}

  - name: external-labels
    env: {ZONE: east}
    config: |
      global:
        scrape_interval: 1s
        external_labels: {zone: "${ZONE}-$ZONE", price: "$$5", shop: external, unset: "${UNSET:-x}", site.name: a}
      scrape_configs:
        - {job_name: a, ${TARGET}}
      ${WRITE}

differences:
  - summary: "The weights in the `Accept` header of a scrape are 0.1 lower than those of Prometheus 3.16."
    reason: "They are Alloy's. The order of the formats is the same, so targets choose the same one."
    cases: [negotiation]

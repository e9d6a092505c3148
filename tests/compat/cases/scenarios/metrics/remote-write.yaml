cases:
  - name: labels
    config: |
      prometheus.receive_http "in" {
        http {
          listen_address = "${HOST}"
          listen_port = 21001
        }
        grpc {
          listen_address = "${HOST}"
          listen_port = 21002
        }
        forward_to = [prometheus.remote_write.v1.receiver, prometheus.remote_write.v2.receiver]
      }
      prometheus.remote_write "v1" {
        external_labels = {zone = "external", cluster = "one", empty = "", "Z" = "z"}
        endpoint {
          url = "http://${SINK}/api/v1/write"
          headers = {"X-Scope-OrgID" = "v1"}
          write_relabel_config {
            source_labels = ["__name__"]
            regex = "drop"
            action = "drop"
          }
          write_relabel_config {
            regex = "secret"
            action = "labeldrop"
          }
          write_relabel_config {
            source_labels = ["cluster", "zone"]
            target_label = "joined"
          }
          queue_config {
            batch_send_deadline = "100ms"
          }
        }
      }
      prometheus.remote_write "v2" {
        external_labels = {zone = "external", cluster = "one", empty = "", "Z" = "z"}
        endpoint {
          url = "http://${SINK}/api/v1/write"
          protobuf_message = "io.prometheus.write.v2.Request"
          headers = {"X-Scope-OrgID" = "v2"}
          write_relabel_config {
            source_labels = ["__name__"]
            regex = "drop"
            action = "drop"
          }
          write_relabel_config {
            regex = "secret"
            action = "labeldrop"
          }
          write_relabel_config {
            source_labels = ["cluster", "zone"]
            target_label = "joined"
          }
          queue_config {
            batch_send_deadline = "100ms"
          }
        }
      }
    send:
      - samples:
          - {labels: {__name__: a, zone: own}, value: 1}
          - {labels: {__name__: b}, value: 2}
          - {labels: {__name__: drop}, value: 3}
          - {labels: {__name__: c, secret: x, zone: ''}, value: 4}
          - {labels: {__name__: d, cluster: c, A: upper}, value: 5}
  - name: requests
    config: |
      prometheus.receive_http "in" {
        http {
          listen_address = "${HOST}"
          listen_port = 21001
        }
        grpc {
          listen_address = "${HOST}"
          listen_port = 21002
        }
        forward_to = [prometheus.remote_write.v1.receiver, prometheus.remote_write.v2.receiver, prometheus.remote_write.basic.receiver, prometheus.remote_write.bearer.receiver, prometheus.remote_write.http_headers.receiver]
      }
      prometheus.remote_write "v1" {
        endpoint {
          url = "http://${SERVER}/v1?a=b%20c"
          queue_config {
            batch_send_deadline = "100ms"
          }
        }
      }
      prometheus.remote_write "v2" {
        endpoint {
          url = "http://${SERVER}/v2?a=b%20c"
          protobuf_message = "io.prometheus.write.v2.Request"
          queue_config {
            batch_send_deadline = "100ms"
          }
        }
      }
      prometheus.remote_write "basic" {
        endpoint {
          url = "http://${SERVER}/basic?a=b%20c"
          basic_auth {
            username = "u"
            password = "p"
          }
          queue_config {
            batch_send_deadline = "100ms"
          }
        }
      }
      prometheus.remote_write "bearer" {
        endpoint {
          url = "http://${SERVER}/bearer?a=b%20c"
          bearer_token = "t"
          headers = {"X-Custom" = "a"}
          queue_config {
            batch_send_deadline = "100ms"
          }
        }
      }
      prometheus.remote_write "http_headers" {
        endpoint {
          url = "http://${SERVER}/http_headers?a=b%20c"
          http_headers = {"X-Custom" = ["a", "b"]}
          queue_config {
            batch_send_deadline = "100ms"
          }
        }
      }
    send:
      - samples:
          - {labels: {__name__: a}, value: 1}
      - {sleep: 1}
    serve:
      - path: /v1
        status: 204
        headers: {X-Prometheus-Remote-Write-Samples-Written: '1'}
        record: [Content-Type, Content-Encoding, X-Prometheus-Remote-Write-Version, Authorization, X-Custom, Retry-Attempt]
      - path: /v2
        status: 204
        headers: {X-Prometheus-Remote-Write-Samples-Written: '1'}
        record: [Content-Type, Content-Encoding, X-Prometheus-Remote-Write-Version, Authorization, X-Custom, Retry-Attempt]
      - path: /basic
        status: 204
        headers: {X-Prometheus-Remote-Write-Samples-Written: '1'}
        record: [Content-Type, Content-Encoding, X-Prometheus-Remote-Write-Version, Authorization, X-Custom, Retry-Attempt]
      - path: /bearer
        status: 204
        headers: {X-Prometheus-Remote-Write-Samples-Written: '1'}
        record: [Content-Type, Content-Encoding, X-Prometheus-Remote-Write-Version, Authorization, X-Custom, Retry-Attempt]
      - path: /http_headers
        status: 204
        headers: {X-Prometheus-Remote-Write-Samples-Written: '1'}
        record: [Content-Type, Content-Encoding, X-Prometheus-Remote-Write-Version, Authorization, X-Custom, Retry-Attempt]
  - name: retries
    config: |
      prometheus.receive_http "in" {
        http {
          listen_address = "${HOST}"
          listen_port = 21001
        }
        grpc {
          listen_address = "${HOST}"
          listen_port = 21002
        }
        forward_to = [prometheus.remote_write.s500.receiver, prometheus.remote_write.s503.receiver, prometheus.remote_write.s429.receiver, prometheus.remote_write.s400.receiver]
      }
      prometheus.remote_write "s500" {
        external_labels = {status = "500"}
        endpoint {
          url = "http://${SERVER}/500"
          queue_config {
            batch_send_deadline = "100ms"
          }
        }
      }
      prometheus.remote_write "s503" {
        external_labels = {status = "503"}
        endpoint {
          url = "http://${SERVER}/503"
          queue_config {
            batch_send_deadline = "100ms"
          }
        }
      }
      prometheus.remote_write "s429" {
        external_labels = {status = "429"}
        endpoint {
          url = "http://${SERVER}/429"
          queue_config {
            batch_send_deadline = "100ms"
          }
        }
      }
      prometheus.remote_write "s400" {
        external_labels = {status = "400"}
        endpoint {
          url = "http://${SERVER}/400"
          queue_config {
            batch_send_deadline = "100ms"
          }
        }
      }
    send:
      - samples:
          - {labels: {__name__: a}, value: 1}
      - {sleep: 1}
    serve:
      - {path: /500, status: 500, times: 1}
      - path: /500
        status: 307
        headers: {Location: 'http://${SINK}/api/v1/write'}
        record: [Retry-Attempt]
      - {path: /503, status: 503, times: 1}
      - path: /503
        status: 307
        headers: {Location: 'http://${SINK}/api/v1/write'}
        record: [Retry-Attempt]
      - {path: /429, status: 429, times: 1}
      - path: /429
        status: 307
        headers: {Location: 'http://${SINK}/api/v1/write'}
        record: [Retry-Attempt]
      - {path: /400, status: 400, times: 1}
      - path: /400
        status: 307
        headers: {Location: 'http://${SINK}/api/v1/write'}
        record: [Retry-Attempt]
  - name: exemplars-of-unsent-histograms
    config: |
      prometheus.scrape "s" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/om", instance = "om"},
          {__address__ = "${SERVER}", __metrics_path__ = "/native", instance = "native"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver, prometheus.remote_write.v2.receiver]
        scrape_native_histograms = true
      }
      prometheus.remote_write "out" {
        endpoint {
          url = "http://${SINK}/api/v1/write"
          queue_config {
            batch_send_deadline = "100ms"
          }
        }
      }
      prometheus.remote_write "v2" {
        endpoint {
          url = "http://${SINK}/api/v1/write"
          protobuf_message = "io.prometheus.write.v2.Request"
          headers = {"X-Scope-OrgID" = "v2"}
          queue_config {
            batch_send_deadline = "100ms"
          }
        }
      }
    serve:
      - path: /om
        headers: {Content-Type: application/openmetrics-text; version=1.0.0; charset=utf-8}
        body: |
          # TYPE c counter
          # HELP c A \"quoted\" text\nwith two lines.
          c_total{a="1"} 3 # {trace_id="abc"} 0.5
          c_created{a="1"} 1600000000.5
          # TYPE d_seconds gauge
          # UNIT d_seconds seconds
          d_seconds 1.5
          # TYPE i info
          i_info{version="1"} 1
          # TYPE st stateset
          st{st="on"} 1
          st{st="off"} 0
          # TYPE gh gaugehistogram
          gh_bucket{le="1"} 1
          gh_bucket{le="+Inf"} 2
          gh_gcount 2
          gh_gsum 3
          # TYPE u unknown
          u 1
          # EOF
      - path: /native
        headers: {Content-Type: application/vnd.google.protobuf; proto=io.prometheus.client.MetricFamily; encoding=delimited}
        body: {base64: lAEKAW4YBCKMATqJAQgMEQAAAAAAgDJAKAYx/Knx0k1iUD84AkoECAEQAVACYgQIABACYgQIDhACaAJoBGgBaAKCARoKBwoCaWQSAWIRAAAAAAAAAEAaBgiCoPj6BYIBGgoHCgJpZBIBYREAAAAAAADwPxoGCIGg+PoFggEYCg0KAmlkEgdubyB0aW1lEQAAAAAAAAhARwoBZhgEIkA6PiEAAAAAAAASQBEAAAAAAADwPygDMQAAAAAAAAAAQQAAAAAAAOA/YgQIBRACcQAAAAAAAPg/cQAAAAAAAARAPQoBZxgFIjY6NAgMEQAAAAAAgDJAKBAx/Knx0k1iUD84AkoECAEQAVACYgQIABACYgQIDhACaAJoBGgBaAJYCgJnaBgFIlA6TggEEQAAAAAAAB5AGicIARGamZmZmZm5PxoaCgcKAmlkEgExEZqZmZmZmak/GgYIgKD4+gUaCwgDEQAAAAAAAPA/GgsIAxEAAAAAgIQuQQ==}
  - name: exemplars-and-histograms
    config: |
      prometheus.scrape "s" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/om", instance = "om"},
          {__address__ = "${SERVER}", __metrics_path__ = "/native", instance = "native"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.histograms.receiver, prometheus.remote_write.no_exemplars.receiver, prometheus.remote_write.v2_histograms.receiver, prometheus.remote_write.v2_no_exemplars.receiver, prometheus.remote_write.v1_metadata.receiver]
        scrape_native_histograms = true
      }
      prometheus.remote_write "histograms" {
        endpoint {
          url = "http://${SINK}/api/v1/write"
          headers = {"X-Scope-OrgID" = "histograms"}
          send_native_histograms = true
          queue_config {
            batch_send_deadline = "100ms"
          }
        }
      }
      prometheus.remote_write "no_exemplars" {
        endpoint {
          url = "http://${SINK}/api/v1/write"
          headers = {"X-Scope-OrgID" = "no_exemplars"}
          send_exemplars = false
          send_native_histograms = true
          queue_config {
            batch_send_deadline = "100ms"
          }
        }
      }
      prometheus.remote_write "v2_histograms" {
        endpoint {
          url = "http://${SINK}/api/v1/write"
          headers = {"X-Scope-OrgID" = "v2_histograms"}
          protobuf_message = "io.prometheus.write.v2.Request"
          send_native_histograms = true
          queue_config {
            batch_send_deadline = "100ms"
          }
        }
      }
      prometheus.remote_write "v2_no_exemplars" {
        endpoint {
          url = "http://${SINK}/api/v1/write"
          headers = {"X-Scope-OrgID" = "v2_no_exemplars"}
          protobuf_message = "io.prometheus.write.v2.Request"
          send_exemplars = false
          queue_config {
            batch_send_deadline = "100ms"
          }
        }
      }
      prometheus.remote_write "v1_metadata" {
        endpoint {
          url = "http://${SINK}/api/v1/write"
          headers = {"X-Scope-OrgID" = "v1_metadata"}
          send_exemplars = false
          metadata_config {
            send = true
            send_interval = "1s"
          }
          queue_config {
            batch_send_deadline = "100ms"
          }
        }
      }
    serve:
      - path: /om
        headers: {Content-Type: application/openmetrics-text; version=1.0.0; charset=utf-8}
        body: |
          # TYPE c counter
          # HELP c A \"quoted\" text\nwith two lines.
          c_total{a="1"} 3 # {trace_id="abc"} 0.5
          c_created{a="1"} 1600000000.5
          # TYPE d_seconds gauge
          # UNIT d_seconds seconds
          d_seconds 1.5
          # TYPE i info
          i_info{version="1"} 1
          # TYPE st stateset
          st{st="on"} 1
          st{st="off"} 0
          # TYPE gh gaugehistogram
          gh_bucket{le="1"} 1
          gh_bucket{le="+Inf"} 2
          gh_gcount 2
          gh_gsum 3
          # TYPE u unknown
          u 1
          # EOF
      - path: /native
        headers: {Content-Type: application/vnd.google.protobuf; proto=io.prometheus.client.MetricFamily; encoding=delimited}
        body: {base64: lAEKAW4YBCKMATqJAQgMEQAAAAAAgDJAKAYx/Knx0k1iUD84AkoECAEQAVACYgQIABACYgQIDhACaAJoBGgBaAKCARoKBwoCaWQSAWIRAAAAAAAAAEAaBgiCoPj6BYIBGgoHCgJpZBIBYREAAAAAAADwPxoGCIGg+PoFggEYCg0KAmlkEgdubyB0aW1lEQAAAAAAAAhARwoBZhgEIkA6PiEAAAAAAAASQBEAAAAAAADwPygDMQAAAAAAAAAAQQAAAAAAAOA/YgQIBRACcQAAAAAAAPg/cQAAAAAAAARAPQoBZxgFIjY6NAgMEQAAAAAAgDJAKBAx/Knx0k1iUD84AkoECAEQAVACYgQIABACYgQIDhACaAJoBGgBaAJYCgJnaBgFIlA6TggEEQAAAAAAAB5AGicIARGamZmZmZm5PxoaCgcKAmlkEgExEZqZmZmZmak/GgYIgKD4+gUaCwgDEQAAAAAAAPA/GgsIAxEAAAAAgIQuQQ==}
  - name: arguments
    vary: [prometheus.remote_write]
    vary_except: ['batch_send_deadline = omitted', '700ms', '(capacity|shards) = 3']
    config: |
      prometheus.receive_http "in" {
        http {
          listen_address = "${HOST}"
          listen_port = 21001
        }
        grpc {
          listen_address = "${HOST}"
          listen_port = 21002
        }
        forward_to = [prometheus.remote_write.out.receiver]
      }
      prometheus.remote_write "out" {
        external_labels = {zone = "external"}
        wal { }
        endpoint {
          url = "http://${SINK}/api/v1/write"
          metadata_config { }
          queue_config {
            batch_send_deadline = "100ms"
          }
        }
      }
    send:
      - samples:
          - {labels: {__name__: a, zone: own}, value: 1}
          - {labels: {__name__: b}, value: 2}
          - {labels: {__name__: drop}, value: 3}
          - {labels: {__name__: c, secret: x, zone: ''}, value: 4}
          - {labels: {__name__: d, cluster: c, A: upper}, value: 5}
differences:
  - summary: "`send_native_histograms` defaults to `true`. Alloy drops native histograms by default, but sends their exemplars."
    reason: Scraped and pushed histograms are not discarded. If they are turned off, so are their exemplars, which backends would reject.
    cases: [exemplars-of-unsent-histograms, exemplars-and-histograms]
  - summary: "A zero `remote_timeout` in `prometheus.remote_write` is an error at load time. Alloy loads it, and every request times out."
    reason: "The error names the argument at load time. Alloy starts, but delivers nothing."
    cases: ['arguments \[.* > remote_timeout = "0s"\]']
  - summary: "`prometheus.remote_write` sends an empty request after a 400. Alloy drops the samples at once."
    reason: "If that request is rejected too, a setting is wrong, and the data is kept."
    cases: [retries]

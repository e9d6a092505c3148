cases:
  - name: matches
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
        forward_to = [prometheus.enrich.legacy.receiver, prometheus.enrich.all.receiver, prometheus.enrich.several.receiver]
      }
      prometheus.enrich "legacy" {
        targets = [
          {host = "a", zone = "1", team = "x", __meta_rack = "r1"},
          {host = "b", zone = "1"},
          {host = "b", zone = "2", team = "z", owner = "o"},
          {zone = "3", team = "no host"},
        ]
        target_match_label = "host"
        metrics_match_label = "node"
        labels_to_copy = ["team", "missing", "__meta_rack"]
        forward_to = [prometheus.remote_write.legacy.receiver]
      }
      prometheus.remote_write "legacy" {
        external_labels = {enrich = "legacy"}
        endpoint {
          url = "http://${SINK}/api/v1/write"
          queue_config {
            batch_send_deadline = "100ms"
          }
        }
      }
      prometheus.enrich "all" {
        targets = [
          {host = "a", zone = "1", team = "x", __meta_rack = "r1"},
          {host = "b", zone = "1"},
          {host = "b", zone = "2", team = "z", owner = "o"},
          {zone = "3", team = "no host"},
        ]
        target_match_label = "host"
        forward_to = [prometheus.remote_write.all.receiver]
      }
      prometheus.remote_write "all" {
        external_labels = {enrich = "all"}
        endpoint {
          url = "http://${SINK}/api/v1/write"
          queue_config {
            batch_send_deadline = "100ms"
          }
        }
      }
      prometheus.enrich "several" {
        targets = [
          {host = "a", zone = "1", team = "x", __meta_rack = "r1"},
          {host = "b", zone = "1"},
          {host = "b", zone = "2", team = "z", owner = "o"},
          {zone = "3", team = "no host"},
        ]
        target_to_metric_match = {host = "node", zone = "zone"}
        labels_to_copy = ["team", "owner"]
        forward_to = [prometheus.remote_write.several.receiver]
      }
      prometheus.remote_write "several" {
        external_labels = {enrich = "several"}
        endpoint {
          url = "http://${SINK}/api/v1/write"
          queue_config {
            batch_send_deadline = "100ms"
          }
        }
      }
    send:
      - samples:
          - {labels: {__name__: m0, node: a, zone: '1'}, value: 0}
          - {labels: {__name__: m1, node: b, zone: '1', team: own}, value: 1}
          - {labels: {__name__: m2, node: b, zone: '2'}, value: 2}
          - {labels: {__name__: m3, host: a, team: own}, value: 3}
          - {labels: {__name__: m4, host: b}, value: 4}
          - {labels: {__name__: m5, node: c}, value: 5}
          - {labels: {__name__: m6, zone: '3'}, value: 6}
          - {labels: {__name__: m7, node: A}, value: 7}
          - {labels: {__name__: m8}, value: 8}
  - name: histograms-and-exemplars
    config: |
      prometheus.scrape "s" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/om", instance = "om"},
          {__address__ = "${SERVER}", __metrics_path__ = "/native", instance = "native"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.enrich.e.receiver]
        scrape_native_histograms = true
      }
      prometheus.enrich "e" {
        targets = [{instance = "om", team = "a"}, {instance = "native", team = "b"}]
        target_match_label = "instance"
        forward_to = [prometheus.remote_write.out.receiver]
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
  - name: empty-target-label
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
        forward_to = [prometheus.enrich.e.receiver]
      }
      prometheus.enrich "e" {
        targets = [{host = "a", team = ""}]
        target_match_label = "host"
        forward_to = [prometheus.remote_write.out.receiver]
      }
    send:
      - samples:
          - {labels: {__name__: a, host: a, team: own}, value: 1}
differences:
  - summary: A target label with an empty value leaves the label of a series unchanged. Alloy deletes the label.
    reason: An empty label is equivalent to a missing one, and deleting a label can merge distinct series.
    cases: [empty-target-label]

cases:
  - name: samples
    vary: [prometheus.receive_http]
    vary_except: ['> grpc >']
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
    send:
      - samples:
          - {labels: {__name__: a, x: '1'}, value: 1.5}
          - {labels: {__name__: a, x: '2'}, value: -2}
          - {labels: {__name__: empty, x: ''}, value: 1}
          - {labels: {__name__: my.metric, my.label: "é\n\""}, value: 1}
          - {labels: {__name__: hidden, __x: '1', __type__: counter}, value: 1}
          - {labels: {__name__: large}, value: 1.0e+300}
      - samples: []
      - samples:
          - {labels: {__name__: last}, value: 1}
  - name: invalid-labels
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
    send:
      - samples:
          - {labels: {x: no name}, value: 1}
          - {labels: {__name__: a}, value: 1}
      - samples:
          - {labels: {__name__: b, ? '' : empty name}, value: 1}
          - {labels: {__name__: c}, value: 1}
  - name: version-1
    config: |
      prometheus.scrape "s" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/om", instance = "om"},
          {__address__ = "${SERVER}", __metrics_path__ = "/native", instance = "native"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.hop.receiver]
        scrape_native_histograms = true
      }
      prometheus.remote_write "hop" {
        endpoint {
          url = "http://${IN}/api/v1/metrics/write"
          send_native_histograms = true
          queue_config {
            batch_send_deadline = "100ms"
          }
        }
      }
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
  - name: version-2-exemplars
    config: |
      prometheus.scrape "s" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/om", instance = "om"},
          {__address__ = "${SERVER}", __metrics_path__ = "/native", instance = "native"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.hop.receiver]
        scrape_native_histograms = true
      }
      prometheus.remote_write "hop" {
        endpoint {
          url = "http://${IN}/api/v1/metrics/write"
          protobuf_message = "io.prometheus.write.v2.Request"
          send_native_histograms = true
          queue_config {
            batch_send_deadline = "100ms"
          }
        }
      }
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
        accepted_remote_write_protobuf_messages = ["prometheus.WriteRequest", "io.prometheus.write.v2.Request"]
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
  - name: version-2
    config: |
      prometheus.scrape "s" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/om", instance = "om"},
          {__address__ = "${SERVER}", __metrics_path__ = "/native", instance = "native"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.hop.receiver]
        scrape_native_histograms = true
      }
      prometheus.remote_write "hop" {
        endpoint {
          url = "http://${IN}/api/v1/metrics/write"
          protobuf_message = "io.prometheus.write.v2.Request"
          send_native_histograms = true
          send_exemplars = false
          queue_config {
            batch_send_deadline = "100ms"
          }
        }
      }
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
        accepted_remote_write_protobuf_messages = ["prometheus.WriteRequest", "io.prometheus.write.v2.Request"]
        append_metadata = true
        enable_type_and_unit_labels = true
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
  - name: statuses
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
        forward_to = []
        accepted_remote_write_protobuf_messages = ["prometheus.WriteRequest", "io.prometheus.write.v2.Request"]
      }
    send:
      - http: {path: /api/v1/metrics/write, body: {base64: I/QiAAohCg0KCF9fbmFtZV9fEgFhEhAJAAAAAAAA8D8QgIC6u8gu}}
        headers: {Content-Type: application/x-protobuf, Content-Encoding: snappy}
      - http: {path: /api/v1/metrics/write, body: {base64: I/QiAAohCg0KCF9fbmFtZV9fEgFhEhAJAAAAAAAA8D8QgIC6u8gu}}
        headers: {Content-Type: application/x-protobuf}
      - http: {path: /api/v1/metrics/write, body: {base64: I/QiAAohCg0KCF9fbmFtZV9fEgFhEhAJAAAAAAAA8D8QgIC6u8gu}}
        headers: {Content-Type: application/x-protobuf, Content-Encoding: gzip}
      - http: {path: /api/v1/metrics/write, body: {base64: I/QiAAohCg0KCF9fbmFtZV9fEgFhEhAJAAAAAAAA8D8QgIC6u8gu}}
        headers: {Content-Type: '', Content-Encoding: snappy}
      - http: {path: /api/v1/metrics/write, body: {base64: I/QiAAohCg0KCF9fbmFtZV9fEgFhEhAJAAAAAAAA8D8QgIC6u8gu}}
        headers: {Content-Type: application/json, Content-Encoding: snappy}
      - http: {path: /api/v1/metrics/write, body: {base64: I/QiAAohCg0KCF9fbmFtZV9fEgFhEhAJAAAAAAAA8D8QgIC6u8gu}}
        headers: {Content-Type: application/x-protobuf;proto=prometheus.WriteRequest, Content-Encoding: snappy}
      - http: {path: /api/v1/metrics/write, body: {base64: I/QiAAohCg0KCF9fbmFtZV9fEgFhEhAJAAAAAAAA8D8QgIC6u8gu}}
        headers: {Content-Type: application/x-protobuf;proto=other, Content-Encoding: snappy}
      - http: {path: /api/v1/metrics/write, body: {base64: I/QiAAohCg0KCF9fbmFtZV9fEgFhEhAJAAAAAAAA8D8QgIC6u8gu}}
        headers: {Content-Type: application/x-protobuf;charset=utf-8, Content-Encoding: snappy}
      - http: {path: /api/v1/metrics/write, body: {base64: I/QiAAohCg0KCF9fbmFtZV9fEgFhEhAJAAAAAAAA8D8QgIC6u8gu}}
        headers: {Content-Type: application/x-protobuf;x, Content-Encoding: snappy}
      - http: {path: /api/v1/metrics/write, body: {base64: ''}}
        headers: {Content-Type: application/x-protobuf, Content-Encoding: snappy}
      - http: {path: /api/v1/metrics/write, body: {base64: AA==}}
        headers: {Content-Type: application/x-protobuf, Content-Encoding: snappy}
      - http: {path: /api/v1/metrics/write, body: {base64: bm90IHNuYXBweQ==}}
        headers: {Content-Type: application/x-protobuf, Content-Encoding: snappy}
      - http: {path: /api/v1/metrics/write, body: {base64: B/QGAAp/c2hvcnQ=}}
        headers: {Content-Type: application/x-protobuf, Content-Encoding: snappy}
      - http: {path: /api/v1/metrics/write, body: {base64: I/QiAAohCg0KCF9fbmFtZV9fEgFhEhAJAAAAAAAA8D8QgIC6u8gu}, method: GET}
        headers: {Content-Type: application/x-protobuf, Content-Encoding: snappy}
      - http: {path: /api/v1/metrics/write, body: {base64: I/QiAAohCg0KCF9fbmFtZV9fEgFhEhAJAAAAAAAA8D8QgIC6u8gu}, method: PUT}
        headers: {Content-Type: application/x-protobuf, Content-Encoding: snappy}
      - http: {path: /api/v1/write, body: {base64: I/QiAAohCg0KCF9fbmFtZV9fEgFhEhAJAAAAAAAA8D8QgIC6u8gu}}
        headers: {Content-Type: application/x-protobuf, Content-Encoding: snappy}
      - http: {path: /api/v1/metrics/write/, body: {base64: I/QiAAohCg0KCF9fbmFtZV9fEgFhEhAJAAAAAAAA8D8QgIC6u8gu}}
        headers: {Content-Type: application/x-protobuf, Content-Encoding: snappy}
      - http: {path: /api/v1/metrics/write, body: {base64: B/QGABoFCAESAWE=}}
        headers: {Content-Type: application/x-protobuf, Content-Encoding: snappy}
      - http: {path: /api/v1/metrics/write, body: {base64: J/QmACIAIghfX25hbWVfXyIBYSoWCgIBAhIQCQAAAAAAAPA/EICAurvILg==}, record: [
            X-Prometheus-Remote-Write-Samples-Written]}
        headers: {Content-Type: application/x-protobuf;proto=io.prometheus.write.v2.Request, Content-Encoding: snappy}
      - http: {path: /api/v1/metrics/write, body: {base64: J/QmACIAIghfX25hbWVfXyIBYSoWCgIBBxIQCQAAAAAAAPA/EICAurvILg==}, record: [
            X-Prometheus-Remote-Write-Samples-Written]}
        headers: {Content-Type: application/x-protobuf;proto=io.prometheus.write.v2.Request, Content-Encoding: snappy}
      - http: {path: /api/v1/metrics/write, body: {base64: JvQlACIAIghfX25hbWVfXyIBYSoVCgEBEhAJAAAAAAAA8D8QgIC6u8gu}, record: [X-Prometheus-Remote-Write-Samples-Written]}
        headers: {Content-Type: application/x-protobuf;proto=io.prometheus.write.v2.Request, Content-Encoding: snappy}
      - http: {path: /api/v1/metrics/write, body: {base64: JfQkACIAIghfX25hbWVfXyIBYSoUCgASEAkAAAAAAADwPxCAgLq7yC4=}, record: [X-Prometheus-Remote-Write-Samples-Written]}
        headers: {Content-Type: application/x-protobuf;proto=io.prometheus.write.v2.Request, Content-Encoding: snappy}
      - http: {path: /api/v1/metrics/write, body: {base64: KfQoACIAIghfX25hbWVfXyIBYSoYCgQBAgECEhAJAAAAAAAA8D8QgIC6u8gu}, record: [
            X-Prometheus-Remote-Write-Samples-Written]}
        headers: {Content-Type: application/x-protobuf;proto=io.prometheus.write.v2.Request, Content-Encoding: snappy}
      - http: {path: /api/v1/metrics/write, body: {base64: FfQUACIAIghfX25hbWVfXyIBYSoECgIBAg==}, record: [X-Prometheus-Remote-Write-Samples-Written]}
        headers: {Content-Type: application/x-protobuf;proto=io.prometheus.write.v2.Request, Content-Encoding: snappy}
      - http: {path: /api/v1/metrics/write, body: {base64: LfQsACIAIghfX25hbWVfXyIBYSocCgIBAhIQCQAAAAAAAPA/EICAurvILioECAEYCQ==}, record: [
            X-Prometheus-Remote-Write-Samples-Written]}
        headers: {Content-Type: application/x-protobuf;proto=io.prometheus.write.v2.Request, Content-Encoding: snappy}
      - http: {path: /api/v1/metrics/write, body: {base64: AA==}, record: [X-Prometheus-Remote-Write-Samples-Written]}
        headers: {Content-Type: application/x-protobuf;proto=io.prometheus.write.v2.Request, Content-Encoding: snappy}
      - http: {path: /api/v1/metrics/write, body: {base64: I/QiAAohCg0KCF9fbmFtZV9fEgFhEhAJAAAAAAAA8D8QgIC6u8gu}, record: [X-Prometheus-Remote-Write-Samples-Written]}
        headers: {Content-Type: application/x-protobuf;proto=io.prometheus.write.v2.Request, Content-Encoding: snappy}
      - http: {path: /api/v1/metrics/write, body: {base64: JPQjAAoiCg0KCF9fbmFtZV9fEgFhEhEJAAAAAAAA8D8QgMCz0v2xBw==}}
        headers: {Content-Type: application/x-protobuf, Content-Encoding: snappy}
  - name: space-in-content-type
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
        forward_to = []
        accepted_remote_write_protobuf_messages = ["prometheus.WriteRequest", "io.prometheus.write.v2.Request"]
      }
    send:
      - http: {path: /api/v1/metrics/write, body: {base64: I/QiAAohCg0KCF9fbmFtZV9fEgFhEhAJAAAAAAAA8D8QgIC6u8gu}}
        headers: {Content-Type: application/x-protobuf; proto=other, Content-Encoding: snappy}
      - http: {path: /api/v1/metrics/write, body: {base64: J/QmACIAIghfX25hbWVfXyIBYSoWCgIBBxIQCQAAAAAAAPA/EICAurvILg==}}
        headers: {Content-Type: application/x-protobuf; proto=io.prometheus.write.v2.Request, Content-Encoding: snappy}
  - name: version-2-not-accepted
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
        forward_to = []
      }
    send:
      - http: {path: /api/v1/metrics/write, body: {base64: J/QmACIAIghfX25hbWVfXyIBYSoWCgIBAhIQCQAAAAAAAPA/EICAurvILg==}, record: [
            X-Prometheus-Remote-Write-Samples-Written]}
        headers: {Content-Type: application/x-protobuf;proto=io.prometheus.write.v2.Request, Content-Encoding: snappy}
      - http: {path: /api/v1/metrics/write, body: {base64: I/QiAAohCg0KCF9fbmFtZV9fEgFhEhAJAAAAAAAA8D8QgIC6u8gu}}
        headers: {Content-Type: application/x-protobuf, Content-Encoding: snappy}
differences:
  - summary: A remote write 1.0 request with invalid labels gets status 400, and its valid series are forwarded. Alloy responds with
      204.
    reason: The response reveals that data was dropped.
    cases: [invalid-labels]
  - summary: A space may precede the `proto` parameter of `Content-Type`. Alloy then ignores the parameter and decodes the body as remote
      write 1.0.
    reason: HTTP allows the space, and decoding the wrong version loses the data silently.
    cases: [space-in-content-type]
  - summary: Exemplars survive a remote write 2.0 hop between two collectors. Between two Alloy instances, they are lost.
    reason: No data is lost.
    cases: [version-2-exemplars]

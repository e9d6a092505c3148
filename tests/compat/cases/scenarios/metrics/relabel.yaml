cases:
  - name: actions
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
        forward_to = [prometheus.relabel.replace.receiver, prometheus.relabel.target.receiver, prometheus.relabel.rename.receiver, prometheus.relabel.keep.receiver, prometheus.relabel.drop.receiver, prometheus.relabel.keep_empty.receiver, prometheus.relabel.keepequal.receiver, prometheus.relabel.dropequal.receiver, prometheus.relabel.hashmod.receiver, prometheus.relabel.case.receiver, prometheus.relabel.labelmap.receiver, prometheus.relabel.labeldrop.receiver, prometheus.relabel.labelkeep.receiver, prometheus.relabel.syntax.receiver]
      }
      prometheus.relabel "replace" {
        forward_to = [prometheus.remote_write.out.receiver]
        rule {
          source_labels = ["a", "missing", "b"]
          target_label = "joined"
        }
        rule {
          source_labels = ["a", "b"]
          separator = ""
          regex = "(?P<first>.)(.*)"
          replacement = "${first}|$2|$2x|${2}x|$$|$9|$|${|$first"
          target_label = "groups"
        }
        rule {
          target_label = "constant"
          replacement = "é"
        }
        rule {
          source_labels = ["missing"]
          target_label = "b"
        }
        rule {
          target_label = "rules"
          replacement = "replace"
        }
      }
      prometheus.relabel "target" {
        forward_to = [prometheus.remote_write.out.receiver]
        rule {
          source_labels = ["a"]
          target_label = "from_$1"
          replacement = "x"
        }
        rule {
          source_labels = ["b"]
          regex = "(.*)"
          target_label = "${1}"
          replacement = "y"
        }
        rule {
          target_label = "rules"
          replacement = "target"
        }
      }
      prometheus.relabel "rename" {
        forward_to = [prometheus.remote_write.out.receiver]
        rule {
          source_labels = ["__name__"]
          regex = "http_(.*)"
          target_label = "__name__"
          replacement = "web:$1"
        }
        rule {
          target_label = "rules"
          replacement = "rename"
        }
      }
      prometheus.relabel "keep" {
        forward_to = [prometheus.remote_write.out.receiver]
        rule {
          source_labels = ["a"]
          regex = "foo|bar"
          action = "keep"
        }
        rule {
          target_label = "rules"
          replacement = "keep"
        }
      }
      prometheus.relabel "drop" {
        forward_to = [prometheus.remote_write.out.receiver]
        rule {
          source_labels = ["a"]
          regex = "(?i)foo.*"
          action = "drop"
        }
        rule {
          target_label = "rules"
          replacement = "drop"
        }
      }
      prometheus.relabel "keep_empty" {
        forward_to = [prometheus.remote_write.out.receiver]
        rule {
          source_labels = ["a"]
          regex = ""
          action = "keep"
        }
        rule {
          target_label = "rules"
          replacement = "keep_empty"
        }
      }
      prometheus.relabel "keepequal" {
        forward_to = [prometheus.remote_write.out.receiver]
        rule {
          source_labels = ["a"]
          target_label = "b"
          action = "keepequal"
        }
        rule {
          target_label = "rules"
          replacement = "keepequal"
        }
      }
      prometheus.relabel "dropequal" {
        forward_to = [prometheus.remote_write.out.receiver]
        rule {
          source_labels = ["a"]
          target_label = "b"
          action = "dropequal"
        }
        rule {
          target_label = "rules"
          replacement = "dropequal"
        }
      }
      prometheus.relabel "hashmod" {
        forward_to = [prometheus.remote_write.out.receiver]
        rule {
          source_labels = ["a", "b"]
          modulus = 1000003
          target_label = "shard"
          action = "hashmod"
        }
        rule {
          modulus = 7
          target_label = "none"
          action = "hashmod"
        }
        rule {
          target_label = "rules"
          replacement = "hashmod"
        }
      }
      prometheus.relabel "case" {
        forward_to = [prometheus.remote_write.out.receiver]
        rule {
          source_labels = ["a"]
          target_label = "lower"
          action = "lowercase"
        }
        rule {
          source_labels = ["a", "b"]
          target_label = "upper"
          action = "uppercase"
        }
        rule {
          target_label = "rules"
          replacement = "case"
        }
      }
      prometheus.relabel "labelmap" {
        forward_to = [prometheus.remote_write.out.receiver]
        rule {
          regex = "k8s_(.*)"
          action = "labelmap"
        }
        rule {
          regex = "(a|b)"
          replacement = "copy_$1"
          action = "labelmap"
        }
        rule {
          target_label = "rules"
          replacement = "labelmap"
        }
      }
      prometheus.relabel "labeldrop" {
        forward_to = [prometheus.remote_write.out.receiver]
        rule {
          regex = "k8s_.*|b"
          action = "labeldrop"
        }
        rule {
          target_label = "rules"
          replacement = "labeldrop"
        }
      }
      prometheus.relabel "labelkeep" {
        forward_to = [prometheus.remote_write.out.receiver]
        rule {
          regex = "__name__|n|a"
          action = "labelkeep"
        }
        rule {
          target_label = "rules"
          replacement = "labelkeep"
        }
      }
      prometheus.relabel "syntax" {
        forward_to = [prometheus.remote_write.out.receiver]
        rule {
          source_labels = ["a"]
          regex = "(\\w+)"
          target_label = "m0"
          replacement = "<$1>"
        }
        rule {
          source_labels = ["a"]
          regex = "(\\d+).*"
          target_label = "m1"
          replacement = "<$1>"
        }
        rule {
          source_labels = ["a"]
          regex = "(\\pL+)"
          target_label = "m2"
          replacement = "<$1>"
        }
        rule {
          source_labels = ["a"]
          regex = "([[:alpha:]]+).*"
          target_label = "m3"
          replacement = "<$1>"
        }
        rule {
          source_labels = ["a"]
          regex = "(.*)\\s.*"
          target_label = "m4"
          replacement = "<$1>"
        }
        rule {
          source_labels = ["a"]
          regex = "\\Qa.b\\E(.*)"
          target_label = "m5"
          replacement = "<$1>"
        }
        rule {
          source_labels = ["a"]
          regex = "(.*?)o*"
          target_label = "m6"
          replacement = "<$1>"
        }
        rule {
          source_labels = ["a"]
          regex = "^(f)oo$|(bar)"
          target_label = "m7"
          replacement = "<$1>"
        }
        rule {
          source_labels = ["a"]
          regex = "(.)\\b.*"
          target_label = "m8"
          replacement = "<$1>"
        }
        rule {
          source_labels = ["a"]
          regex = "(?U)(.+).*"
          target_label = "m9"
          replacement = "<$1>"
        }
        rule {
          source_labels = ["a"]
          regex = "([^a-z&&]+)"
          target_label = "m10"
          replacement = "<$1>"
        }
        rule {
          source_labels = ["a"]
          regex = "(.{2,3}){,2}"
          target_label = "m11"
          replacement = "<$1>"
        }
        rule {
          source_labels = ["a"]
          regex = "(\\x{df}|\\141).*"
          target_label = "m12"
          replacement = "<$1>"
        }
        rule {
          source_labels = ["a"]
          regex = "(?i)(straße|İ).*"
          target_label = "m13"
          replacement = "<$1>"
        }
        rule {
          source_labels = ["a"]
          regex = "(?m)(.*)$\\n.*"
          target_label = "m14"
          replacement = "<$1>"
        }
        rule {
          target_label = "rules"
          replacement = "syntax"
        }
      }
    send:
      - samples:
          - {labels: {__name__: other, "n": '0', a: foo, b: foo}, value: 0}
          - {labels: {__name__: http_requests, "n": '1', a: bar, b: x, k8s_a: mapped, k8s_app: web}, value: 1}
          - {labels: {__name__: other, "n": '2', a: FOObar}, value: 2}
          - {labels: {__name__: http_requests, "n": '3', b: only}, value: 3}
          - {labels: {__name__: other, "n": '4'}, value: 4}
          - {labels: {__name__: http_requests, "n": '5', a: "line\nbreak", b: '1'}, value: 5}
          - {labels: {__name__: other, "n": '6', a: Straße İǅΣ, b: ŉ}, value: 6}
          - {labels: {__name__: http_requests, "n": '7', a: a.b-c, b: with space}, value: 7}
          - {labels: {__name__: other, "n": '8', a: ٣4}, value: 8}
          - {labels: {__name__: http_requests, "n": '9', a: é}, value: 9}
  - name: invalid-results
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
        forward_to = [prometheus.relabel.no_name.receiver, prometheus.relabel.odd_name.receiver]
      }
      prometheus.relabel "no_name" {
        forward_to = [prometheus.remote_write.out.receiver]
        rule {
          regex = "__name__"
          action = "labeldrop"
        }
        rule {
          target_label = "rules"
          replacement = "no_name"
        }
      }
      prometheus.relabel "odd_name" {
        forward_to = [prometheus.remote_write.out.receiver]
        rule {
          source_labels = ["a"]
          regex = "(.+)"
          target_label = "__name__"
        }
        rule {
          target_label = "rules"
          replacement = "odd_name"
        }
      }
    send:
      - samples:
          - {labels: {__name__: other, "n": '0', a: foo, b: foo}, value: 0}
          - {labels: {__name__: http_requests, "n": '1', a: bar, b: x, k8s_a: mapped, k8s_app: web}, value: 1}
          - {labels: {__name__: other, "n": '2', a: FOObar}, value: 2}
          - {labels: {__name__: http_requests, "n": '3', b: only}, value: 3}
          - {labels: {__name__: other, "n": '4'}, value: 4}
          - {labels: {__name__: http_requests, "n": '5', a: "line\nbreak", b: '1'}, value: 5}
          - {labels: {__name__: other, "n": '6', a: Straße İǅΣ, b: ŉ}, value: 6}
          - {labels: {__name__: http_requests, "n": '7', a: a.b-c, b: with space}, value: 7}
          - {labels: {__name__: other, "n": '8', a: ٣4}, value: 8}
          - {labels: {__name__: http_requests, "n": '9', a: é}, value: 9}
  - name: empty-label-name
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
        forward_to = [prometheus.relabel.labelmap.receiver]
      }
      prometheus.relabel "labelmap" {
        forward_to = [prometheus.remote_write.out.receiver]
        rule {
          regex = "k8s_a(.*)"
          action = "labelmap"
        }
        rule {
          target_label = "rules"
          replacement = "labelmap"
        }
      }
    send:
      - samples:
          - {labels: {__name__: other, "n": '0', a: foo, b: foo}, value: 0}
          - {labels: {__name__: http_requests, "n": '1', a: bar, b: x, k8s_a: mapped, k8s_app: web}, value: 1}
          - {labels: {__name__: other, "n": '2', a: FOObar}, value: 2}
          - {labels: {__name__: http_requests, "n": '3', b: only}, value: 3}
          - {labels: {__name__: other, "n": '4'}, value: 4}
          - {labels: {__name__: http_requests, "n": '5', a: "line\nbreak", b: '1'}, value: 5}
          - {labels: {__name__: other, "n": '6', a: Straße İǅΣ, b: ŉ}, value: 6}
          - {labels: {__name__: http_requests, "n": '7', a: a.b-c, b: with space}, value: 7}
          - {labels: {__name__: other, "n": '8', a: ٣4}, value: 8}
          - {labels: {__name__: http_requests, "n": '9', a: é}, value: 9}
  - name: histograms-and-exemplars
    config: |
      prometheus.scrape "s" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/om", instance = "om"},
          {__address__ = "${SERVER}", __metrics_path__ = "/native", instance = "native"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.relabel.r.receiver]
        scrape_native_histograms = true
      }
      prometheus.relabel "r" {
        forward_to = [prometheus.remote_write.out.receiver]
        rule {
          source_labels = ["__name__"]
          regex = "f|st|scrape_.*"
          action = "drop"
        }
        rule {
          source_labels = ["__name__"]
          target_label = "__name__"
          replacement = "new_$1"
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
    vary: [prometheus.relabel]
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
        forward_to = [prometheus.relabel.r.receiver]
      }
      prometheus.relabel "r" {
        forward_to = [prometheus.remote_write.out.receiver]
        rule {
          source_labels = ["a", "b"]
          target_label = "b"
        }
      }
    send:
      - samples:
          - {labels: {__name__: other, "n": '0', a: foo, b: foo}, value: 0}
          - {labels: {__name__: http_requests, "n": '1', a: bar, b: x, k8s_a: mapped, k8s_app: web}, value: 1}
          - {labels: {__name__: other, "n": '2', a: FOObar}, value: 2}
          - {labels: {__name__: http_requests, "n": '3', b: only}, value: 3}
          - {labels: {__name__: other, "n": '4'}, value: 4}
differences:
  - summary: If `labelmap` produces an empty label name, the series are still forwarded. Alloy rejects the whole request with status
      500.
    reason: One label does not discard the other data.
    cases: [empty-label-name]

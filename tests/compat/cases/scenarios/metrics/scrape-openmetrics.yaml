cases:
  - name: valid
    config: |
      prometheus.scrape "s" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/types", instance = "types"},
          {__address__ = "${SERVER}", __metrics_path__ = "/histogram", instance = "histogram"},
          {__address__ = "${SERVER}", __metrics_path__ = "/summary", instance = "summary"},
          {__address__ = "${SERVER}", __metrics_path__ = "/only_eof", instance = "only_eof"},
          {__address__ = "${SERVER}", __metrics_path__ = "/no_newline", instance = "no_newline"},
          {__address__ = "${SERVER}", __metrics_path__ = "/exemplars", instance = "exemplars"},
          {__address__ = "${SERVER}", __metrics_path__ = "/quoted", instance = "quoted"},
          {__address__ = "${SERVER}", __metrics_path__ = "/times", instance = "times"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
      }
    serve:
      - path: /types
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
      - path: /histogram
        headers: {Content-Type: application/openmetrics-text; version=1.0.0; charset=utf-8}
        body: |
          # HELP h Latency.
          # TYPE h histogram
          h_bucket{le="0.10"} 1
          h_bucket{le="1"} 3 # {id="1",b="é"} 0.7 1600000000.123
          h_bucket{le="1e3"} 3
          h_bucket{le="+Inf"} 4
          h_sum 7.5
          h_count 4
          h_created 1600000000
          # EOF
      - path: /summary
        headers: {Content-Type: application/openmetrics-text; version=1.0.0; charset=utf-8}
        body: |
          # TYPE s summary
          s{quantile="0"} 1
          s{quantile="0.50"} 2
          s{quantile="1"} NaN
          s_sum 3
          s_count 2
          # EOF
      - path: /only_eof
        headers: {Content-Type: application/openmetrics-text; version=1.0.0; charset=utf-8}
        body: "# EOF\n"
      - path: /no_newline
        headers: {Content-Type: application/openmetrics-text; version=1.0.0; charset=utf-8}
        body: "a 1\n# EOF"
      - path: /exemplars
        headers: {Content-Type: application/openmetrics-text; version=1.0.0; charset=utf-8}
        body: |
          a_total 1 # {} 1
          b_total 1 # {x="a\"b"} NaN
          c 1 # {x="xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx"} 1
          d 1 # {"y"="1"} 2 1600000001
          # EOF
      - path: /quoted
        headers: {Content-Type: application/openmetrics-text; version=1.0.0; charset=utf-8}
        body: |
          {"a",x="1"} 1
          b{} 2
          c{x="1",} 3
          # EOF
      - path: /times
        headers: {Content-Type: application/openmetrics-text; version=1.0.0; charset=utf-8}
        body: |
          a 1 1600000000.5
          b 2
          # EOF
  - name: malformed-line-ends
    config: |
      prometheus.scrape "s" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/trailing", instance = "trailing"},
          {__address__ = "${SERVER}", __metrics_path__ = "/bad_exemplar", instance = "bad_exemplar"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
      }
    serve:
      - path: /trailing
        headers: {Content-Type: application/openmetrics-text; version=1.0.0; charset=utf-8}
        body: "a 1 \n# EOF\n"
      - path: /bad_exemplar
        headers: {Content-Type: application/openmetrics-text; version=1.0.0; charset=utf-8}
        body: |
          a 1 # x
          # EOF
  - name: malformed
    config: |
      prometheus.scrape "s" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/no_eof", instance = "no_eof"},
          {__address__ = "${SERVER}", __metrics_path__ = "/empty", instance = "empty"},
          {__address__ = "${SERVER}", __metrics_path__ = "/after_eof", instance = "after_eof"},
          {__address__ = "${SERVER}", __metrics_path__ = "/blank_after_eof", instance = "blank_after_eof"},
          {__address__ = "${SERVER}", __metrics_path__ = "/blank", instance = "blank"},
          {__address__ = "${SERVER}", __metrics_path__ = "/comment", instance = "comment"},
          {__address__ = "${SERVER}", __metrics_path__ = "/two_spaces", instance = "two_spaces"},
          {__address__ = "${SERVER}", __metrics_path__ = "/tab", instance = "tab"},
          {__address__ = "${SERVER}", __metrics_path__ = "/leading", instance = "leading"},
          {__address__ = "${SERVER}", __metrics_path__ = "/label_space", instance = "label_space"},
          {__address__ = "${SERVER}", __metrics_path__ = "/no_comma", instance = "no_comma"},
          {__address__ = "${SERVER}", __metrics_path__ = "/untyped", instance = "untyped"},
          {__address__ = "${SERVER}", __metrics_path__ = "/unit", instance = "unit"},
          {__address__ = "${SERVER}", __metrics_path__ = "/empty_unit", instance = "empty_unit"},
          {__address__ = "${SERVER}", __metrics_path__ = "/empty_help", instance = "empty_help"},
          {__address__ = "${SERVER}", __metrics_path__ = "/no_help", instance = "no_help"},
          {__address__ = "${SERVER}", __metrics_path__ = "/nan_time", instance = "nan_time"},
          {__address__ = "${SERVER}", __metrics_path__ = "/exp_time", instance = "exp_time"},
          {__address__ = "${SERVER}", __metrics_path__ = "/negative_time", instance = "negative_time"},
          {__address__ = "${SERVER}", __metrics_path__ = "/no_exemplar_value", instance = "no_exemplar_value"},
          {__address__ = "${SERVER}", __metrics_path__ = "/exemplar_inf", instance = "exemplar_inf"},
          {__address__ = "${SERVER}", __metrics_path__ = "/hex", instance = "hex"},
          {__address__ = "${SERVER}", __metrics_path__ = "/crlf", instance = "crlf"},
          {__address__ = "${SERVER}", __metrics_path__ = "/newline", instance = "newline"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
        honor_timestamps = false
      }
    serve:
      - path: /no_eof
        headers: {Content-Type: application/openmetrics-text; version=1.0.0; charset=utf-8}
        body: "a 1\n"
      - path: /empty
        headers: {Content-Type: application/openmetrics-text; version=1.0.0; charset=utf-8}
        body: ''
      - path: /after_eof
        headers: {Content-Type: application/openmetrics-text; version=1.0.0; charset=utf-8}
        body: |
          a 1
          # EOF
          b 1
      - path: /blank_after_eof
        headers: {Content-Type: application/openmetrics-text; version=1.0.0; charset=utf-8}
        body: |+
          a 1
          # EOF

      - path: /blank
        headers: {Content-Type: application/openmetrics-text; version=1.0.0; charset=utf-8}
        body: |
          a 1

          # EOF
      - path: /comment
        headers: {Content-Type: application/openmetrics-text; version=1.0.0; charset=utf-8}
        body: |
          # text
          a 1
          # EOF
      - path: /two_spaces
        headers: {Content-Type: application/openmetrics-text; version=1.0.0; charset=utf-8}
        body: |
          a  1
          # EOF
      - path: /tab
        headers: {Content-Type: application/openmetrics-text; version=1.0.0; charset=utf-8}
        body: "a\t1\n# EOF\n"
      - path: /leading
        headers: {Content-Type: application/openmetrics-text; version=1.0.0; charset=utf-8}
        body: |2
           a 1
          # EOF
      - path: /label_space
        headers: {Content-Type: application/openmetrics-text; version=1.0.0; charset=utf-8}
        body: |
          a{x="1", y="2"} 1
          # EOF
      - path: /no_comma
        headers: {Content-Type: application/openmetrics-text; version=1.0.0; charset=utf-8}
        body: |
          a{x="1"y="2"} 1
          # EOF
      - path: /untyped
        headers: {Content-Type: application/openmetrics-text; version=1.0.0; charset=utf-8}
        body: |
          # TYPE a untyped
          a 1
          # EOF
      - path: /unit
        headers: {Content-Type: application/openmetrics-text; version=1.0.0; charset=utf-8}
        body: |
          # UNIT a seconds
          a 1
          # EOF
      - path: /empty_unit
        headers: {Content-Type: application/openmetrics-text; version=1.0.0; charset=utf-8}
        body: "# UNIT a \na 1\n# EOF\n"
      - path: /empty_help
        headers: {Content-Type: application/openmetrics-text; version=1.0.0; charset=utf-8}
        body: "# HELP a \na 1\n# EOF\n"
      - path: /no_help
        headers: {Content-Type: application/openmetrics-text; version=1.0.0; charset=utf-8}
        body: |
          # HELP a
          a 1
          # EOF
      - path: /nan_time
        headers: {Content-Type: application/openmetrics-text; version=1.0.0; charset=utf-8}
        body: |
          a 1 NaN
          # EOF
      - path: /exp_time
        headers: {Content-Type: application/openmetrics-text; version=1.0.0; charset=utf-8}
        body: |
          a 1 1.6e9
          # EOF
      - path: /negative_time
        headers: {Content-Type: application/openmetrics-text; version=1.0.0; charset=utf-8}
        body: |
          a 1 -1
          # EOF
      - path: /no_exemplar_value
        headers: {Content-Type: application/openmetrics-text; version=1.0.0; charset=utf-8}
        body: |
          a 1 # {x="1"}
          # EOF
      - path: /exemplar_inf
        headers: {Content-Type: application/openmetrics-text; version=1.0.0; charset=utf-8}
        body: |
          a 1 # {x="1"} 1 Inf
          # EOF
      - path: /hex
        headers: {Content-Type: application/openmetrics-text; version=1.0.0; charset=utf-8}
        body: |
          a 0x1
          # EOF
      - path: /crlf
        headers: {Content-Type: application/openmetrics-text; version=1.0.0; charset=utf-8}
        body: "a 1\r\n# EOF\r\n"
      - path: /newline
        headers: {Content-Type: application/openmetrics-text; version=1.0.0; charset=utf-8}
        body: |
          a{x="1
          2"} 1
          # EOF
  - name: type-and-unit-labels
    config: |
      prometheus.scrape "s" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/text", instance = "text"},
          {__address__ = "${SERVER}", __metrics_path__ = "/open_metrics", instance = "open_metrics"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
        enable_type_and_unit_labels = true
      }
    serve:
      - path: /text
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          # HELP h Latency.
          # TYPE h histogram
          h_bucket{le="0.10"} 1
          h_bucket{le="1"} 3
          h_bucket{le="1e3"} 3
          h_bucket{le="+Inf"} 4
          h_sum 7.5
          h_count 4
          # TYPE s summary
          s{quantile="0"} 1
          s{quantile="0.50"} 2
          s{quantile="1"} NaN
          s_sum 3
          s_count 2
          # TYPE c_total counter
          c_total 1
          # TYPE own gauge
          own{__type__="x",__unit__="y"} 1
          # TYPE u untyped
          u 1
      - path: /open_metrics
        headers: {Content-Type: application/openmetrics-text; version=1.0.0; charset=utf-8}
        body: |
          # TYPE i info
          i_info 1
          # TYPE c counter
          c_total 1
          # TYPE d_seconds gauge
          # UNIT d_seconds seconds
          d_seconds 1
          # EOF
  - name: report-metadata
    config: |
      prometheus.scrape "s" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/empty", instance = "empty"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
        honor_metadata = true
        extra_metrics = true
      }
      prometheus.remote_write "out" {
        endpoint {
          url = "http://${SINK}/api/v1/write"
          send_native_histograms = true
          protobuf_message = "io.prometheus.write.v2.Request"
          queue_config { batch_send_deadline = "100ms" }
        }
      }
    serve:
      - path: /empty
        headers: {Content-Type: application/openmetrics-text; version=1.0.0; charset=utf-8}
        body: "# EOF\n"
  - name: metadata
    config: |
      prometheus.scrape "s" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/types", instance = "types"},
          {__address__ = "${SERVER}", __metrics_path__ = "/text", instance = "text"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.relabel.exposed.receiver]
        honor_metadata = true
      }
      prometheus.remote_write "out" {
        endpoint {
          url = "http://${SINK}/api/v1/write"
          send_native_histograms = true
          protobuf_message = "io.prometheus.write.v2.Request"
          queue_config { batch_send_deadline = "100ms" }
        }
      }
      prometheus.relabel "exposed" {
        forward_to = [prometheus.remote_write.out.receiver]
        rule {
          source_labels = ["__name__"]
          regex = "up|scrape_.*"
          action = "drop"
        }
      }
    serve:
      - path: /types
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
      - path: /text
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          # HELP h Latency.
          # TYPE h histogram
          h_bucket{le="0.10"} 1
          h_bucket{le="1"} 3
          h_bucket{le="1e3"} 3
          h_bucket{le="+Inf"} 4
          h_sum 7.5
          h_count 4
          # TYPE s summary
          s{quantile="0"} 1
          s{quantile="0.50"} 2
          s{quantile="1"} NaN
          s_sum 3
          s_count 2
          # HELP only_help A \\ text\n.
          only_help 1
          bare 1
  - name: metadata-disabled
    config: |
      prometheus.scrape "s" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/types", instance = "types"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
      }
      prometheus.remote_write "out" {
        endpoint {
          url = "http://${SINK}/api/v1/write"
          send_native_histograms = true
          protobuf_message = "io.prometheus.write.v2.Request"
          queue_config { batch_send_deadline = "100ms" }
        }
      }
    serve:
      - path: /types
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
differences:
  - summary: In a failed scrape, `scrape_samples_scraped` never counts the malformed line. Alloy counts it if only the text after the
      value is invalid.
    reason: A rejected line is not a sample. Both fail the scrape.
    cases: [malformed-line-ends]
  - summary: The help texts of `up` and the `scrape_*` series are worded differently.
    reason: The project writes its own descriptions. Names, types, units and values are the same.
    cases: [report-metadata]

cases:
  - name: valid
    config: |
      prometheus.scrape "s" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/values", instance = "values"},
          {__address__ = "${SERVER}", __metrics_path__ = "/spacing", instance = "spacing"},
          {__address__ = "${SERVER}", __metrics_path__ = "/escapes", instance = "escapes"},
          {__address__ = "${SERVER}", __metrics_path__ = "/empty_labels", instance = "empty_labels"},
          {__address__ = "${SERVER}", __metrics_path__ = "/histogram", instance = "histogram"},
          {__address__ = "${SERVER}", __metrics_path__ = "/summary", instance = "summary"},
          {__address__ = "${SERVER}", __metrics_path__ = "/untyped_le", instance = "untyped_le"},
          {__address__ = "${SERVER}", __metrics_path__ = "/odd_le", instance = "odd_le"},
          {__address__ = "${SERVER}", __metrics_path__ = "/comments", instance = "comments"},
          {__address__ = "${SERVER}", __metrics_path__ = "/interleaved", instance = "interleaved"},
          {__address__ = "${SERVER}", __metrics_path__ = "/empty", instance = "empty"},
          {__address__ = "${SERVER}", __metrics_path__ = "/blank", instance = "blank"},
          {__address__ = "${SERVER}", __metrics_path__ = "/duplicate", instance = "duplicate"},
          {__address__ = "${SERVER}", __metrics_path__ = "/quoted", instance = "quoted"},
          {__address__ = "${SERVER}", __metrics_path__ = "/conflicts", instance = "conflicts"},
          {__address__ = "${SERVER}", __metrics_path__ = "/newline_in_value", instance = "newline_in_value"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
      }
    serve:
      - path: /values
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          v{text="0"} 0
          v{text="-0"} -0
          v{text="+1"} +1
          v{text="1."} 1.
          v{text=".5"} .5
          v{text="1e3"} 1e3
          v{text="1E-3"} 1E-3
          v{text="NaN"} NaN
          v{text="nan"} nan
          v{text="Inf"} Inf
          v{text="+Inf"} +Inf
          v{text="-Inf"} -Inf
          v{text="inf"} inf
          v{text="-infinity"} -infinity
          v{text="Infinity"} Infinity
          v{text="007"} 007
          v{text="9007199254740993"} 9007199254740993
          v{text="1.7976931348623157e308"} 1.7976931348623157e308
          v{text="4.9e-324"} 4.9e-324
          v{text="1e-400"} 1e-400
          v{text="0.1234567890123456789"} 0.1234567890123456789
          v{text="123456789012345678901234567890"} 123456789012345678901234567890
      - path: /spacing
        headers: {Content-Type: text/plain; version=0.0.4}
        body: "a 1\n\nb\t2\nc{x=\"1\"}3\nd { x = \"1\" , y=\"2\", } 4  \ne{} 5\n\t\nf{x=\"1\" y=\"2\"} 6\n#\n#comment\n # indented\n\
          g:h:i 7\n_j 8"
      - path: /escapes
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          a{x="a\nb"} 1
          a{x="a\\b"} 2
          a{x="a\"b"} 3
          a{x="a\tb"} 4
          a{x="é☃😀"} 5
          a{x="{},=#"} 6
          a{x="\\n"} 7
          a{x=" "} 8
      - path: /empty_labels
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          a{x="",y="1"} 1
          b{job="",instance=""} 2
          c{__x="1",__y__="2"} 3
      - path: /histogram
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
      - path: /summary
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          # TYPE s summary
          s{quantile="0"} 1
          s{quantile="0.50"} 2
          s{quantile="1"} NaN
          s_sum 3
          s_count 2
      - path: /untyped_le
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          u_bucket{le="1"} 1
          u{quantile="1"} 2
          # TYPE g gauge
          g{le="1",quantile="1"} 3
      - path: /odd_le
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          # TYPE h histogram
          h_bucket{le="x"} 1
          h_bucket{le="-0"} 1
          h_bucket{le="inf"} 1
          h_bucket{le="1000000"} 1
          h_bucket{le="0.00001"} 1
          h_bucket{le="-5"} 1
          h_bucket{le="NaN"} 1
          h_bucket{le="0x10"} 1
          h_bucket{le="1_0"} 1
          h_bucket{le="0x1p4"} 1
          other{le="2"} 1
      - path: /comments
        headers: {Content-Type: text/plain; version=0.0.4}
        body: "# HELP a\n# HELP b \n# TYPE a untyped\n# HELP a one\\ntwo \\\\ \\x\n# UNIT a seconds\n# EOF\na 1\n# TYPE a counter\n\
          # HELPER x\nb 2\n"
      - path: /interleaved
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          a{x="1"} 1
          b 2
          a{x="2"} 3
      - path: /empty
        headers: {Content-Type: text/plain; version=0.0.4}
        body: ''
      - path: /blank
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |2+


      - path: /duplicate
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          a 1
          a 1
          b{x="1",y="2"} 1
          b{y="2",x="1"} 1
      - path: /quoted
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          {"a",x="1"} 1
          {x="1","b"} 2
          c{"x"="1"} 3
          # TYPE "d" gauge
          # HELP "d" text
          {"d"} 4
      - path: /conflicts
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          a{job="j",instance="i"} 1
          b{job="j",exported_job="e"} 2
          c{job="j",exported_job="e",exported_exported_job="f"} 3
      - path: /newline_in_value
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          a{x="1
          2"} 1
  - name: malformed
    config: |
      prometheus.scrape "s" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/no_value", instance = "no_value"},
          {__address__ = "${SERVER}", __metrics_path__ = "/word", instance = "word"},
          {__address__ = "${SERVER}", __metrics_path__ = "/hex", instance = "hex"},
          {__address__ = "${SERVER}", __metrics_path__ = "/hex_float", instance = "hex_float"},
          {__address__ = "${SERVER}", __metrics_path__ = "/underscore", instance = "underscore"},
          {__address__ = "${SERVER}", __metrics_path__ = "/overflow", instance = "overflow"},
          {__address__ = "${SERVER}", __metrics_path__ = "/signed_nan", instance = "signed_nan"},
          {__address__ = "${SERVER}", __metrics_path__ = "/comma", instance = "comma"},
          {__address__ = "${SERVER}", __metrics_path__ = "/crlf", instance = "crlf"},
          {__address__ = "${SERVER}", __metrics_path__ = "/open_brace", instance = "open_brace"},
          {__address__ = "${SERVER}", __metrics_path__ = "/open_quote", instance = "open_quote"},
          {__address__ = "${SERVER}", __metrics_path__ = "/unquoted", instance = "unquoted"},
          {__address__ = "${SERVER}", __metrics_path__ = "/single_quote", instance = "single_quote"},
          {__address__ = "${SERVER}", __metrics_path__ = "/digit", instance = "digit"},
          {__address__ = "${SERVER}", __metrics_path__ = "/dot", instance = "dot"},
          {__address__ = "${SERVER}", __metrics_path__ = "/dash_label", instance = "dash_label"},
          {__address__ = "${SERVER}", __metrics_path__ = "/colon_label", instance = "colon_label"},
          {__address__ = "${SERVER}", __metrics_path__ = "/two_commas", instance = "two_commas"},
          {__address__ = "${SERVER}", __metrics_path__ = "/only_comma", instance = "only_comma"},
          {__address__ = "${SERVER}", __metrics_path__ = "/float_time", instance = "float_time"},
          {__address__ = "${SERVER}", __metrics_path__ = "/negative_time", instance = "negative_time"},
          {__address__ = "${SERVER}", __metrics_path__ = "/extra", instance = "extra"},
          {__address__ = "${SERVER}", __metrics_path__ = "/trailing_comment", instance = "trailing_comment"},
          {__address__ = "${SERVER}", __metrics_path__ = "/bad_type", instance = "bad_type"},
          {__address__ = "${SERVER}", __metrics_path__ = "/upper_type", instance = "upper_type"},
          {__address__ = "${SERVER}", __metrics_path__ = "/type_space", instance = "type_space"},
          {__address__ = "${SERVER}", __metrics_path__ = "/om_type", instance = "om_type"},
          {__address__ = "${SERVER}", __metrics_path__ = "/no_type", instance = "no_type"},
          {__address__ = "${SERVER}", __metrics_path__ = "/no_help_name", instance = "no_help_name"},
          {__address__ = "${SERVER}", __metrics_path__ = "/bom", instance = "bom"},
          {__address__ = "${SERVER}", __metrics_path__ = "/html", instance = "html"},
          {__address__ = "${SERVER}", __metrics_path__ = "/no_name", instance = "no_name"},
          {__address__ = "${SERVER}", __metrics_path__ = "/name_label", instance = "name_label"},
          {__address__ = "${SERVER}", __metrics_path__ = "/two_names", instance = "two_names"},
          {__address__ = "${SERVER}", __metrics_path__ = "/bad_utf8", instance = "bad_utf8"},
          {__address__ = "${SERVER}", __metrics_path__ = "/bad_utf8_help", instance = "bad_utf8_help"},
          {__address__ = "${SERVER}", __metrics_path__ = "/bad_utf8_comment", instance = "bad_utf8_comment"},
          {__address__ = "${SERVER}", __metrics_path__ = "/nul", instance = "nul"},
          {__address__ = "${SERVER}", __metrics_path__ = "/nul_value", instance = "nul_value"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
        honor_timestamps = false
      }
    serve:
      - path: /no_value
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          before 1
          a
      - path: /word
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          before 1
          a one
      - path: /hex
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          before 1
          a 0x10
      - path: /hex_float
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          before 1
          a 0x1p4
      - path: /underscore
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          before 1
          a 1_000
      - path: /overflow
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          before 1
          a 1e999
      - path: /signed_nan
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          before 1
          a +NaN
      - path: /comma
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          before 1
          a 1,5
      - path: /crlf
        headers: {Content-Type: text/plain; version=0.0.4}
        body: "before 1\na 1\r\nb 2\r\n"
      - path: /open_brace
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          before 1
          a{x="1" 1
      - path: /open_quote
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          before 1
          a{x="1} 1
      - path: /unquoted
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          before 1
          a{x=1} 1
      - path: /single_quote
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          before 1
          a{x='1'} 1
      - path: /digit
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          before 1
          1a 1
      - path: /dot
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          before 1
          a.b 1
      - path: /dash_label
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          before 1
          a{x-y="1"} 1
      - path: /colon_label
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          before 1
          a{x:y="1"} 1
      - path: /two_commas
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          before 1
          a{x="1",,y="2"} 1
      - path: /only_comma
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          before 1
          a{,} 1
      - path: /float_time
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          before 1
          a 1 1.5
      - path: /negative_time
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          before 1
          a 1 -5
      - path: /extra
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          before 1
          a 1 2 3
      - path: /trailing_comment
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          before 1
          a 1 # c
      - path: /bad_type
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          before 1
          # TYPE a nonsense
          a 1
      - path: /upper_type
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          before 1
          # TYPE a GAUGE
          a 1
      - path: /type_space
        headers: {Content-Type: text/plain; version=0.0.4}
        body: "before 1\n# TYPE a gauge \na 1\n"
      - path: /om_type
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          before 1
          # TYPE a info
          a 1
      - path: /no_type
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          before 1
          # TYPE a
          a 1
      - path: /no_help_name
        headers: {Content-Type: text/plain; version=0.0.4}
        body: "before 1\n# HELP \na 1\n"
      - path: /bom
        headers: {Content-Type: text/plain; version=0.0.4}
        body: "before 1\n\uFEFFa 1\n"
      - path: /html
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          before 1
          <html></html>
      - path: /no_name
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          before 1
          {x="1"} 1
      - path: /name_label
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          before 1
          {__name__="a"} 1
      - path: /two_names
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          before 1
          {"a","b"} 1
      - path: /bad_utf8
        headers: {Content-Type: text/plain; version=0.0.4}
        body: {base64: YmVmb3JlIDEKYXt4PSL/In0gMQo=}
      - path: /bad_utf8_help
        headers: {Content-Type: text/plain; version=0.0.4}
        body: {base64: YmVmb3JlIDEKIyBIRUxQIGEg/wphIDEK}
      - path: /bad_utf8_comment
        headers: {Content-Type: text/plain; version=0.0.4}
        body: {base64: YmVmb3JlIDEKIyD/CmEgMQo=}
      - path: /nul
        headers: {Content-Type: text/plain; version=0.0.4}
        body: {base64: YmVmb3JlIDEKYSAxCgBiIDIK}
      - path: /nul_value
        headers: {Content-Type: text/plain; version=0.0.4}
        body: {base64: YmVmb3JlIDEKYXt4PSIxADIifSAxCg==}
  - name: utf8-names
    config: |
      prometheus.scrape "s" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/metric", instance = "metric"},
          {__address__ = "${SERVER}", __metrics_path__ = "/label", instance = "label"},
          {__address__ = "${SERVER}", __metrics_path__ = "/escaped", instance = "escaped"},
          {__address__ = "${SERVER}", __metrics_path__ = "/typed", instance = "typed"},
          {__address__ = "${SERVER}", __metrics_path__ = "/underscores", instance = "underscores"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
        metric_name_validation_scheme = "utf8"
      }
    serve:
      - path: /metric
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          {"my.metric"} 1
          plain 2
      - path: /label
        headers: {Content-Type: text/plain; version=0.0.4}
        body: "a{\"my.label\"=\"1\",\"é\"=\"2\"} 1\n"
      - path: /escaped
        headers: {Content-Type: text/plain; version=0.0.4}
        body: "{\"a\\\"b\\\\c\\nd\"} 1\n"
      - path: /typed
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          # TYPE "h.x" histogram
          {"h.x_bucket",le="1"} 1
          {"h.x_bucket",le="+Inf"} 1
          {"h.x_count"} 1
          {"h.x_sum"} 1
      - path: /underscores
        headers: {Content-Type: text/plain; version=0.0.4}
        body: "U__my_2e_metric 1\n"
  - name: invalid-series
    config: |
      prometheus.scrape "s" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/utf8_metric", instance = "utf8_metric"},
          {__address__ = "${SERVER}", __metrics_path__ = "/utf8_label", instance = "utf8_label"},
          {__address__ = "${SERVER}", __metrics_path__ = "/indented", instance = "indented"},
          {__address__ = "${SERVER}", __metrics_path__ = "/duplicate_label", instance = "duplicate_label"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
      }
    serve:
      - path: /utf8_metric
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          ok 1
          {"my.metric"} 1
      - path: /utf8_label
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          ok 1
          a{"my.label"="1"} 1
      - path: /indented
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          ok 1
            a 1
      - path: /duplicate_label
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          ok 1
          a{x="1",x="2"} 1
  - name: conflicting-values
    config: |
      prometheus.scrape "s" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/same_series", instance = "same_series"},
          {__address__ = "${SERVER}", __metrics_path__ = "/label_order", instance = "label_order"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
      }
    serve:
      - path: /same_series
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          a 1
          a 2
      - path: /label_order
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          a{x="1",y="2"} 1
          a{y="2",x="1"} 2
  - name: timestamps
    config: |
      prometheus.scrape "honor" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/old", instance = "old"},
          {__address__ = "${SERVER}", __metrics_path__ = "/zero", instance = "zero"},
          {__address__ = "${SERVER}", __metrics_path__ = "/future", instance = "future"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
      }
      prometheus.scrape "ignore" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/old", instance = "old"},
          {__address__ = "${SERVER}", __metrics_path__ = "/zero", instance = "zero"},
          {__address__ = "${SERVER}", __metrics_path__ = "/future", instance = "future"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
        honor_timestamps = false
      }
      prometheus.scrape "track" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/old", instance = "old"},
          {__address__ = "${SERVER}", __metrics_path__ = "/zero", instance = "zero"},
          {__address__ = "${SERVER}", __metrics_path__ = "/future", instance = "future"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
        track_timestamps_staleness = true
      }
    serve:
      - path: /old
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          old 1 1600000000000
          now 2
      - path: /zero
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          zero 1 0
          now 2
      - path: /future
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          future 1 32503680000000
          now 2
  - name: custom-buckets
    config: |
      prometheus.scrape "convert" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/plain", instance = "plain"},
          {__address__ = "${SERVER}", __metrics_path__ = "/labels", instance = "labels"},
          {__address__ = "${SERVER}", __metrics_path__ = "/no_inf", instance = "no_inf"},
          {__address__ = "${SERVER}", __metrics_path__ = "/no_count", instance = "no_count"},
          {__address__ = "${SERVER}", __metrics_path__ = "/unsorted", instance = "unsorted"},
          {__address__ = "${SERVER}", __metrics_path__ = "/fraction", instance = "fraction"},
          {__address__ = "${SERVER}", __metrics_path__ = "/decreasing", instance = "decreasing"},
          {__address__ = "${SERVER}", __metrics_path__ = "/mismatch", instance = "mismatch"},
          {__address__ = "${SERVER}", __metrics_path__ = "/no_buckets", instance = "no_buckets"},
          {__address__ = "${SERVER}", __metrics_path__ = "/untyped", instance = "untyped"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
        convert_classic_histograms_to_nhcb = true
        scrape_native_histograms = true
      }
      prometheus.scrape "both" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/plain", instance = "plain"},
          {__address__ = "${SERVER}", __metrics_path__ = "/labels", instance = "labels"},
          {__address__ = "${SERVER}", __metrics_path__ = "/no_inf", instance = "no_inf"},
          {__address__ = "${SERVER}", __metrics_path__ = "/no_count", instance = "no_count"},
          {__address__ = "${SERVER}", __metrics_path__ = "/unsorted", instance = "unsorted"},
          {__address__ = "${SERVER}", __metrics_path__ = "/fraction", instance = "fraction"},
          {__address__ = "${SERVER}", __metrics_path__ = "/decreasing", instance = "decreasing"},
          {__address__ = "${SERVER}", __metrics_path__ = "/mismatch", instance = "mismatch"},
          {__address__ = "${SERVER}", __metrics_path__ = "/no_buckets", instance = "no_buckets"},
          {__address__ = "${SERVER}", __metrics_path__ = "/untyped", instance = "untyped"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
        convert_classic_histograms_to_nhcb = true
        scrape_classic_histograms = true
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
      - path: /plain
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
      - path: /labels
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          # TYPE h histogram
          h_bucket{a="1",le="1"} 1
          h_bucket{a="1",le="+Inf"} 2
          h_count{a="1"} 2
          h_sum{a="1"} 3
          h_bucket{a="2",le="-1"} 0
          h_bucket{a="2",le="+Inf"} 5
          h_count{a="2"} 5
          h_sum{a="2"} -3
          after 1
      - path: /no_inf
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          # TYPE h histogram
          h_bucket{le="1"} 1
          h_count 3
          h_sum 1
      - path: /no_count
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          # TYPE h histogram
          h_bucket{le="1"} 1
          h_bucket{le="+Inf"} 2
      - path: /unsorted
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          # TYPE h histogram
          h_bucket{le="2"} 2
          h_bucket{le="1"} 1
          h_bucket{le="+Inf"} 2
          h_count 2
          h_sum 1
      - path: /fraction
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          # TYPE h histogram
          h_bucket{le="1"} 0.5
          h_bucket{le="+Inf"} 1.5
          h_count 1.5
          h_sum 1
      - path: /decreasing
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          # TYPE h histogram
          h_bucket{le="1"} 3
          h_bucket{le="+Inf"} 2
          h_count 2
          h_sum 1
          after 1
      - path: /mismatch
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          # TYPE h histogram
          h_bucket{le="1"} 1
          h_bucket{le="+Inf"} 2
          h_count 5
          h_sum 1
          after 1
      - path: /no_buckets
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          # TYPE h histogram
          h_count 2
          h_sum 1
      - path: /untyped
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          h_bucket{le="+Inf"} 1
          h_count 1
differences:
  - summary: A series with an invalid name or a duplicate label is dropped with a warning. Alloy fails the whole scrape.
    reason: One invalid series does not discard the other data of the target.
    cases: [invalid-series]
  - summary: If a body contains a series twice with its labels in different orders, only the first value is sent. Alloy sends both.
    reason: Backends reject two values for one timestamp.
    cases: [conflicting-values]

cases:
  - name: content-types
    config: |
      prometheus.scrape "default" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/none", instance = "none"},
          {__address__ = "${SERVER}", __metrics_path__ = "/plain", instance = "plain"},
          {__address__ = "${SERVER}", __metrics_path__ = "/upper", instance = "upper"},
          {__address__ = "${SERVER}", __metrics_path__ = "/version_1", instance = "version_1"},
          {__address__ = "${SERVER}", __metrics_path__ = "/html", instance = "html"},
          {__address__ = "${SERVER}", __metrics_path__ = "/json", instance = "json"},
          {__address__ = "${SERVER}", __metrics_path__ = "/invalid", instance = "invalid"},
          {__address__ = "${SERVER}", __metrics_path__ = "/invalid_om", instance = "invalid_om"},
          {__address__ = "${SERVER}", __metrics_path__ = "/semicolon", instance = "semicolon"},
          {__address__ = "${SERVER}", __metrics_path__ = "/old_om", instance = "old_om"},
          {__address__ = "${SERVER}", __metrics_path__ = "/bare_protobuf", instance = "bare_protobuf"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
      }
      prometheus.scrape "fallback" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/none", instance = "none"},
          {__address__ = "${SERVER}", __metrics_path__ = "/plain", instance = "plain"},
          {__address__ = "${SERVER}", __metrics_path__ = "/upper", instance = "upper"},
          {__address__ = "${SERVER}", __metrics_path__ = "/version_1", instance = "version_1"},
          {__address__ = "${SERVER}", __metrics_path__ = "/html", instance = "html"},
          {__address__ = "${SERVER}", __metrics_path__ = "/json", instance = "json"},
          {__address__ = "${SERVER}", __metrics_path__ = "/invalid", instance = "invalid"},
          {__address__ = "${SERVER}", __metrics_path__ = "/invalid_om", instance = "invalid_om"},
          {__address__ = "${SERVER}", __metrics_path__ = "/semicolon", instance = "semicolon"},
          {__address__ = "${SERVER}", __metrics_path__ = "/old_om", instance = "old_om"},
          {__address__ = "${SERVER}", __metrics_path__ = "/bare_protobuf", instance = "bare_protobuf"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
        scrape_fallback_protocol = "OpenMetricsText1.0.0"
      }
    serve:
      - path: /none
        headers: {}
        body: "a 1\n"
      - path: /plain
        headers: {Content-Type: text/plain}
        body: "a 1\n"
      - path: /upper
        headers: {Content-Type: TEXT/Plain; Charset=UTF-8}
        body: "a 1\n"
      - path: /version_1
        headers: {Content-Type: text/plain;version=1.0.0;escaping=allow-utf-8}
        body: "a 1\n"
      - path: /html
        headers: {Content-Type: text/html}
        body: "a 1\n"
      - path: /json
        headers: {Content-Type: application/json}
        body: "a 1\n"
      - path: /invalid
        headers: {Content-Type: text/plain; =}
        body: "a 1\n"
      - path: /invalid_om
        headers: {Content-Type: application/openmetrics-text; x}
        body: "a 1\n"
      - path: /semicolon
        headers: {Content-Type: application/openmetrics-text;}
        body: "a 1\n"
      - path: /old_om
        headers: {Content-Type: application/openmetrics-text; version=0.0.1}
        body: |
          a 1
          # EOF
      - path: /bare_protobuf
        headers: {Content-Type: application/vnd.google.protobuf}
        body: {base64: EgoBZxgBIgsSCQkAAAAAAADwPw==}
  - name: responses
    config: |
      prometheus.scrape "s" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/ok", instance = "ok"},
          {__address__ = "${SERVER}", __metrics_path__ = "/status_201", instance = "status_201"},
          {__address__ = "${SERVER}", __metrics_path__ = "/status_206", instance = "status_206"},
          {__address__ = "${SERVER}", __metrics_path__ = "/status_401", instance = "status_401"},
          {__address__ = "${SERVER}", __metrics_path__ = "/status_500", instance = "status_500"},
          {__address__ = "${SERVER}", __metrics_path__ = "/status_204", instance = "status_204"},
          {__address__ = "${SERVER}", __metrics_path__ = "/redirect_301", instance = "redirect_301"},
          {__address__ = "${SERVER}", __metrics_path__ = "/redirect_303", instance = "redirect_303"},
          {__address__ = "${SERVER}", __metrics_path__ = "/redirect_308", instance = "redirect_308"},
          {__address__ = "${SERVER}", __metrics_path__ = "/no_location", instance = "no_location"},
          {__address__ = "${SERVER}", __metrics_path__ = "/loop", instance = "loop"},
          {__address__ = "${SERVER}", __metrics_path__ = "/gzip", instance = "gzip"},
          {__address__ = "${SERVER}", __metrics_path__ = "/gzip_members", instance = "gzip_members"},
          {__address__ = "${SERVER}", __metrics_path__ = "/not_gzip", instance = "not_gzip"},
          {__address__ = "${SERVER}", __metrics_path__ = "/empty_gzip", instance = "empty_gzip"},
          {__address__ = "${SERVER}", __metrics_path__ = "/other_encoding", instance = "other_encoding"},
          {__address__ = "${SERVER}", __metrics_path__ = "/chunked", instance = "chunked"},
          {__address__ = "${SERVER}", __metrics_path__ = "/cut_chunks", instance = "cut_chunks"},
          {__address__ = "${SERVER}", __metrics_path__ = "/short", instance = "short"},
          {__address__ = "${SERVER}", __metrics_path__ = "/until_close", instance = "until_close"},
          {__address__ = "${SERVER}", __metrics_path__ = "/http_1_0", instance = "http_1_0"},
          {__address__ = "${SERVER}", __metrics_path__ = "/folded", instance = "folded"},
          {__address__ = "${SERVER}", __metrics_path__ = "/header_space", instance = "header_space"},
          {__address__ = "${SERVER}", __metrics_path__ = "/early_hints", instance = "early_hints"},
          {__address__ = "${SERVER}", __metrics_path__ = "/no_head", instance = "no_head"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
      }
    serve:
      - path: /ok
        headers: {Content-Type: text/plain; version=0.0.4}
        body: "a 1\n"
      - path: /status_201
        status: 201
        headers: {Content-Type: text/plain; version=0.0.4}
        body: "a 1\n"
      - path: /status_206
        status: 206
        headers: {Content-Type: text/plain; version=0.0.4}
        body: "a 1\n"
      - path: /status_401
        status: 401
        headers: {Content-Type: text/plain; version=0.0.4}
        body: "a 1\n"
      - path: /status_500
        status: 500
        headers: {Content-Type: text/plain; version=0.0.4}
        body: "a 1\n"
      - {path: /status_204, status: 204}
      - path: /redirect_301
        status: 301
        headers: {Location: /ok}
      - path: /redirect_303
        status: 303
        headers: {Location: /ok}
      - path: /redirect_308
        status: 308
        headers: {Location: /ok}
      - {path: /no_location, status: 302}
      - path: /loop
        status: 302
        headers: {Location: /loop}
      - path: /gzip
        headers: {Content-Type: text/plain; version=0.0.4, Content-Encoding: gzip}
        body:
          gzip: "a 1\n"
      - path: /gzip_members
        headers: {Content-Type: text/plain; version=0.0.4, Content-Encoding: gzip}
        body: {base64: H4sIAAAAAAACA0tUMOQCADbnG7wEAAAAH4sIAAAAAAACA0tSMOQCANhIrq4EAAAA}
      - path: /not_gzip
        headers: {Content-Type: text/plain; version=0.0.4, Content-Encoding: gzip}
        body: "a 1\n"
      - path: /empty_gzip
        headers: {Content-Type: text/plain; version=0.0.4, Content-Encoding: gzip}
      - path: /other_encoding
        headers: {Content-Type: text/plain; version=0.0.4, Content-Encoding: br}
        body: "a 1\n"
      - path: /chunked
        raw: "HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nConnection: close\r\nTransfer-Encoding: chunked\r\n\r\n2\r\na \r\n2;x=y\r\
          \n1\n\r\n0\r\nTrailer: 1\r\n\r\n"
      - path: /cut_chunks
        raw: "HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nConnection: close\r\nTransfer-Encoding: chunked\r\n\r\n4\r\na 1\n\r\n"
      - path: /short
        raw: "HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nConnection: close\r\nContent-Length: 99\r\n\r\na 1\n"
      - path: /until_close
        raw: "HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nConnection: close\r\n\r\na 1\n"
      - path: /http_1_0
        raw: |
          HTTP/1.0 200
          Content-Type: text/plain

          a 1
      - path: /folded
        raw: "HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nConnection: close\r\nX: a\r\n b\r\n\r\na 1\n"
      - path: /header_space
        raw: "HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nConnection: close\r\nX Y : a\r\n\r\na 1\n"
      - path: /early_hints
        raw: "HTTP/1.1 103 Early Hints\r\n\r\nHTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nConnection: close\r\n\r\na 1\n"
      - path: /no_head
        raw: "a 1\n"
  - name: requests
    files:
      secret: " from file\n"
    config: |
      prometheus.scrape "default" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/default", instance = "default"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
      }
      prometheus.scrape "native" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/native", instance = "native"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
        scrape_native_histograms = true
      }
      prometheus.scrape "protocols" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/protocols", instance = "protocols"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
        scrape_protocols = ["PrometheusText0.0.4", "PrometheusProto", "PrometheusText1.0.0"]
      }
      prometheus.scrape "utf8" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/utf8", instance = "utf8"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
        metric_name_validation_scheme = "utf8"
      }
      prometheus.scrape "dots" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/dots", instance = "dots"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
        metric_name_escaping_scheme = "dots"
      }
      prometheus.scrape "values" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/values", instance = "values"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
        metric_name_validation_scheme = "utf8"
        metric_name_escaping_scheme = "values"
      }
      prometheus.scrape "plain" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/plain", instance = "plain"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
        enable_compression = false
      }
      prometheus.scrape "basic" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/basic", instance = "basic"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
        basic_auth {
          username = "ü:x"
          password = "p w"
        }
      }
      prometheus.scrape "basic_file" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/basic_file", instance = "basic_file"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
        basic_auth {
          username = "u"
          password_file = "${DIR}/secret"
        }
      }
      prometheus.scrape "bearer" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/bearer", instance = "bearer"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
        bearer_token = "token"
      }
      prometheus.scrape "bearer_file" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/bearer_file", instance = "bearer_file"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
        bearer_token_file = "${DIR}/secret"
      }
      prometheus.scrape "authorization" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/authorization", instance = "authorization"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
        authorization {
          type = "Key"
          credentials_file = "${DIR}/secret"
        }
      }
      prometheus.scrape "headers" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/headers", instance = "headers"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
        http_headers = {"X-Custom" = ["a", "b"]}
      }
      prometheus.scrape "params" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/params", instance = "params"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
        params = {"b" = ["2", "1"], "a b" = ["é&=+/~*"], "empty" = [""], "none" = []}
      }
      prometheus.scrape "oauth2" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/oauth2", instance = "oauth2"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
        oauth2 {
          client_id = "id 1"
          client_secret = "s&cret"
          token_url = "http://${SERVER}/token"
          scopes = ["a", "b"]
          endpoint_params = {"audience" = "x"}
        }
      }
    serve:
      - path: /default
        headers: {Content-Type: text/plain; version=0.0.4}
        record: [Accept, Accept-Encoding, Authorization, X-Prometheus-Scrape-Timeout-Seconds, X-Custom, Host]
      - path: /native
        headers: {Content-Type: text/plain; version=0.0.4}
        record: [Accept, Accept-Encoding, Authorization, X-Prometheus-Scrape-Timeout-Seconds, X-Custom, Host]
      - path: /protocols
        headers: {Content-Type: text/plain; version=0.0.4}
        record: [Accept, Accept-Encoding, Authorization, X-Prometheus-Scrape-Timeout-Seconds, X-Custom, Host]
      - path: /utf8
        headers: {Content-Type: text/plain; version=0.0.4}
        record: [Accept, Accept-Encoding, Authorization, X-Prometheus-Scrape-Timeout-Seconds, X-Custom, Host]
      - path: /dots
        headers: {Content-Type: text/plain; version=0.0.4}
        record: [Accept, Accept-Encoding, Authorization, X-Prometheus-Scrape-Timeout-Seconds, X-Custom, Host]
      - path: /values
        headers: {Content-Type: text/plain; version=0.0.4}
        record: [Accept, Accept-Encoding, Authorization, X-Prometheus-Scrape-Timeout-Seconds, X-Custom, Host]
      - path: /plain
        headers: {Content-Type: text/plain; version=0.0.4}
        record: [Accept, Accept-Encoding, Authorization, X-Prometheus-Scrape-Timeout-Seconds, X-Custom, Host]
      - path: /basic
        headers: {Content-Type: text/plain; version=0.0.4}
        record: [Accept, Accept-Encoding, Authorization, X-Prometheus-Scrape-Timeout-Seconds, X-Custom, Host]
      - path: /basic_file
        headers: {Content-Type: text/plain; version=0.0.4}
        record: [Accept, Accept-Encoding, Authorization, X-Prometheus-Scrape-Timeout-Seconds, X-Custom, Host]
      - path: /bearer
        headers: {Content-Type: text/plain; version=0.0.4}
        record: [Accept, Accept-Encoding, Authorization, X-Prometheus-Scrape-Timeout-Seconds, X-Custom, Host]
      - path: /bearer_file
        headers: {Content-Type: text/plain; version=0.0.4}
        record: [Accept, Accept-Encoding, Authorization, X-Prometheus-Scrape-Timeout-Seconds, X-Custom, Host]
      - path: /authorization
        headers: {Content-Type: text/plain; version=0.0.4}
        record: [Accept, Accept-Encoding, Authorization, X-Prometheus-Scrape-Timeout-Seconds, X-Custom, Host]
      - path: /headers
        headers: {Content-Type: text/plain; version=0.0.4}
        record: [Accept, Accept-Encoding, Authorization, X-Prometheus-Scrape-Timeout-Seconds, X-Custom, Host]
      - path: /params
        headers: {Content-Type: text/plain; version=0.0.4}
        record: [Accept, Accept-Encoding, Authorization, X-Prometheus-Scrape-Timeout-Seconds, X-Custom, Host]
      - path: /oauth2
        headers: {Content-Type: text/plain; version=0.0.4}
        record: [Accept, Accept-Encoding, Authorization, X-Prometheus-Scrape-Timeout-Seconds, X-Custom, Host]
      - path: /token
        headers: {Content-Type: application/json}
        body:
          json: {access_token: granted, token_type: bearer, expires_in: 3600}
        record: [Authorization, Content-Type, body]
  - name: targets
    quiet: 3
    config: |
      prometheus.scrape "s" {
        targets = [
          {__address__ = "${SERVER}", n = "default"},
          {__address__ = "${SERVER}", n = "job", job = "own", instance = "own"},
          {__address__ = "${SERVER}", n = "empty", job = "", instance = "", x = "", __metrics_path__ = "", __scheme__ = ""},
          {__address__ = "${SERVER}", n = "param", __param_a = "target", __param_new = "x y"},
          {__address__ = "${SERVER}", n = "hidden", __meta_x = "1", __tmp = "2", __other__ = "3"},
          {__address__ = "${SERVER}", n = "interval", __scrape_interval__ = "2s", __scrape_timeout__ = "1s500ms"},
          {__address__ = "${SERVER}", n = "long timeout", __scrape_timeout__ = "5s"},
          {__address__ = "${SERVER}", n = "bad interval", __scrape_interval__ = "1.5s"},
          {__address__ = "${SERVER}", n = "zero interval", __scrape_interval__ = "0s"},
          {__address__ = "${SERVER}", n = "relative", __metrics_path__ = "relative"},
          {__address__ = "${SERVER}", n = "escaped", __metrics_path__ = "/a b/é?x=1#f%41"},
          {__address__ = "${SERVER}", n = "twice"},
          {__address__ = "${SERVER}", n = "twice"},
          {__address__ = "${SERVER}", n = "twice", __meta_x = "1"},
          {__address__ = "${SERVER}", n = "scheme", __scheme__ = "ftp"},
          {__address__ = "${SERVER}", n = "upper", __scheme__ = "HTTP"},
          {__address__ = "${SERVER}", n = "name", __name__ = "x"},
          {n = "no address"},
          {__address__ = "http://${SERVER}", n = "url"},
          {__address__ = "${SERVER}/metrics", n = "path"},
          {__address__ = "${HOST}:21019", n = "refused"},
          {__address__ = "${HOST}:x", n = "invalid port"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
        params = {"a" = ["1", "2"]}
        extra_metrics = true
      }
    serve:
      - path: /metrics
        headers: {Content-Type: text/plain; version=0.0.4}
        body: "a 1\n"
        record: [X-Prometheus-Scrape-Timeout-Seconds]
      - path: /relative
        headers: {Content-Type: text/plain; version=0.0.4}
        body: "a 1\n"
        record: [X-Prometheus-Scrape-Timeout-Seconds]
      - path: /a%20b/%C3%A9%3Fx=1%23f%2541
        headers: {Content-Type: text/plain; version=0.0.4}
        body: "a 1\n"
        record: [X-Prometheus-Scrape-Timeout-Seconds]
  - name: honor-labels
    config: |
      prometheus.scrape "honor" {
        targets = [
          {__address__ = "${SERVER}", zone = "target"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
        honor_labels = true
        job_name = "job/honor"
      }
      prometheus.scrape "rename" {
        targets = [
          {__address__ = "${SERVER}", zone = "target"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
        honor_labels = false
        job_name = "job/rename"
      }
    serve:
      - path: /metrics
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          a{job="j",instance="i",zone="z"} 1
          b{zone=""} 2
          c{exported_zone="e",zone="z"} 3
          d 4
          e{job=""} 5
  - name: exported-target-labels
    config: |
      prometheus.scrape "s" {
        targets = [
          {__address__ = "${SERVER}", zone = "t", exported_zone = "u"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
      }
    serve:
      - path: /metrics
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          a{job="j",instance="i",zone="z"} 1
          b{zone=""} 2
          c{exported_zone="e",zone="z"} 3
          d 4
          e{job=""} 5
  - name: invalid-target-labels
    config: |
      prometheus.scrape "s" {
        targets = [
          {__address__ = "${SERVER}", "my.label" = "1"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
      }
    serve:
      - path: /metrics
        headers: {Content-Type: text/plain; version=0.0.4}
        body: "a 1\n"
  - name: limits
    config: |
      prometheus.scrape "samples" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/one", instance = "one"},
          {__address__ = "${SERVER}", __metrics_path__ = "/two", instance = "two"},
          {__address__ = "${SERVER}", __metrics_path__ = "/three", instance = "three"},
          {__address__ = "${SERVER}", __metrics_path__ = "/name", instance = "name"},
          {__address__ = "${SERVER}", __metrics_path__ = "/value", instance = "value"},
          {__address__ = "${SERVER}", __metrics_path__ = "/metric", instance = "metric"},
          {__address__ = "${SERVER}", __metrics_path__ = "/gzip", instance = "gzip"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
        sample_limit = 2
        extra_metrics = true
      }
      prometheus.scrape "labels" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/one", instance = "one"},
          {__address__ = "${SERVER}", __metrics_path__ = "/two", instance = "two"},
          {__address__ = "${SERVER}", __metrics_path__ = "/three", instance = "three"},
          {__address__ = "${SERVER}", __metrics_path__ = "/name", instance = "name"},
          {__address__ = "${SERVER}", __metrics_path__ = "/value", instance = "value"},
          {__address__ = "${SERVER}", __metrics_path__ = "/metric", instance = "metric"},
          {__address__ = "${SERVER}", __metrics_path__ = "/gzip", instance = "gzip"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
        label_limit = 4
      }
      prometheus.scrape "names" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/one", instance = "one"},
          {__address__ = "${SERVER}", __metrics_path__ = "/two", instance = "two"},
          {__address__ = "${SERVER}", __metrics_path__ = "/three", instance = "three"},
          {__address__ = "${SERVER}", __metrics_path__ = "/name", instance = "name"},
          {__address__ = "${SERVER}", __metrics_path__ = "/value", instance = "value"},
          {__address__ = "${SERVER}", __metrics_path__ = "/metric", instance = "metric"},
          {__address__ = "${SERVER}", __metrics_path__ = "/gzip", instance = "gzip"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
        label_name_length_limit = 8
      }
      prometheus.scrape "values" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/one", instance = "one"},
          {__address__ = "${SERVER}", __metrics_path__ = "/two", instance = "two"},
          {__address__ = "${SERVER}", __metrics_path__ = "/three", instance = "three"},
          {__address__ = "${SERVER}", __metrics_path__ = "/name", instance = "name"},
          {__address__ = "${SERVER}", __metrics_path__ = "/value", instance = "value"},
          {__address__ = "${SERVER}", __metrics_path__ = "/metric", instance = "metric"},
          {__address__ = "${SERVER}", __metrics_path__ = "/gzip", instance = "gzip"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
        job_name = "v"
        label_value_length_limit = 15
      }
      prometheus.scrape "body" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/one", instance = "one"},
          {__address__ = "${SERVER}", __metrics_path__ = "/two", instance = "two"},
          {__address__ = "${SERVER}", __metrics_path__ = "/three", instance = "three"},
          {__address__ = "${SERVER}", __metrics_path__ = "/name", instance = "name"},
          {__address__ = "${SERVER}", __metrics_path__ = "/value", instance = "value"},
          {__address__ = "${SERVER}", __metrics_path__ = "/metric", instance = "metric"},
          {__address__ = "${SERVER}", __metrics_path__ = "/gzip", instance = "gzip"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
        body_size_limit = "15B"
        extra_metrics = true
      }
      prometheus.scrape "targets" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/one", instance = "one"},
          {__address__ = "${SERVER}", __metrics_path__ = "/two", instance = "two"},
          {__address__ = "${SERVER}", __metrics_path__ = "/three", instance = "three"},
          {__address__ = "${SERVER}", __metrics_path__ = "/name", instance = "name"},
          {__address__ = "${SERVER}", __metrics_path__ = "/value", instance = "value"},
          {__address__ = "${SERVER}", __metrics_path__ = "/metric", instance = "metric"},
          {__address__ = "${SERVER}", __metrics_path__ = "/gzip", instance = "gzip"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
        target_limit = 6
      }
      prometheus.scrape "fits" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/one", instance = "one"},
          {__address__ = "${SERVER}", __metrics_path__ = "/two", instance = "two"},
          {__address__ = "${SERVER}", __metrics_path__ = "/three", instance = "three"},
          {__address__ = "${SERVER}", __metrics_path__ = "/name", instance = "name"},
          {__address__ = "${SERVER}", __metrics_path__ = "/value", instance = "value"},
          {__address__ = "${SERVER}", __metrics_path__ = "/metric", instance = "metric"},
          {__address__ = "${SERVER}", __metrics_path__ = "/gzip", instance = "gzip"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
        target_limit = 7
      }
    serve:
      - path: /one
        headers: {Content-Type: text/plain; version=0.0.4}
        body: "a 1\n"
      - path: /two
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          a{x="1"} 1
          b 2
      - path: /three
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          a{x="1",y="2"} 1
          b 2
          c 3
      - path: /name
        headers: {Content-Type: text/plain; version=0.0.4}
        body: "a{abcdefghi=\"1\"} 1\n"
      - path: /value
        headers: {Content-Type: text/plain; version=0.0.4}
        body: "a{x=\"éééééééé\"} 1\n"
      - path: /metric
        headers: {Content-Type: text/plain; version=0.0.4}
        body: "abcdefghijklmnop 1\n"
      - path: /gzip
        headers: {Content-Type: text/plain; version=0.0.4, Content-Encoding: gzip}
        body:
          gzip: |+
            a 1



































































































  - name: staleness
    quiet: 4
    config: |
      prometheus.scrape "s" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/removed", instance = "removed"},
          {__address__ = "${SERVER}", __metrics_path__ = "/failed", instance = "failed"},
          {__address__ = "${SERVER}", __metrics_path__ = "/recovered", instance = "recovered"},
          {__address__ = "${SERVER}", __metrics_path__ = "/histogram", instance = "histogram"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
        scrape_native_histograms = true
      }
    serve:
      - path: /removed
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          a 1
          b 1
        times: 2
      - path: /removed
        headers: {Content-Type: text/plain; version=0.0.4}
        body: "a 2\n"
      - path: /failed
        headers: {Content-Type: text/plain; version=0.0.4}
        body: "a 1\n"
        times: 2
      - {path: /failed, status: 500}
      - {path: /recovered, status: 500, times: 2}
      - path: /recovered
        headers: {Content-Type: text/plain; version=0.0.4}
        body: "a 1\n"
      - path: /histogram
        headers: {Content-Type: application/vnd.google.protobuf; proto=io.prometheus.client.MetricFamily; encoding=delimited}
        body: {base64: PQoBbhgEIjY6NAgMEQAAAAAAgDJAKAYx/Knx0k1iUD84AkoECAEQAVACYgQIABACYgQIDhACaAJoBGgBaAI=}
        times: 2
      - path: /histogram
        headers: {Content-Type: text/plain; version=0.0.4}
        body: "a 1\n"
  - name: staleness-after-rejected-body
    quiet: 4
    config: |
      prometheus.scrape "s" {
        targets = [
          {__address__ = "${SERVER}", __metrics_path__ = "/limit", instance = "limit"},
          {__address__ = "${SERVER}", __metrics_path__ = "/malformed", instance = "malformed"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
        sample_limit = 2
      }
    serve:
      - path: /limit
        headers: {Content-Type: text/plain; version=0.0.4}
        body: "a 1\n"
        times: 2
      - path: /limit
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          a 2
          b 1
          c 1
      - path: /malformed
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          a 1
          b 1
        times: 2
      - path: /malformed
        headers: {Content-Type: text/plain; version=0.0.4}
        body: |
          a 2
          b x
  - name: arguments
    vary: [prometheus.scrape]
    vary_except: ['scrape_(interval|timeout) = omitted']
    config: |
      prometheus.scrape "s" {
        targets = [
          {__address__ = "${SERVER}", zone = "a"},
        ]
        scrape_interval = "1s"
        scrape_timeout = "950ms"
        forward_to = [prometheus.remote_write.out.receiver]
      }
    serve:
      - path: /metrics
        headers: {Content-Type: text/plain; version=0.0.4}
        record: [Accept, Accept-Encoding, Authorization, X-Prometheus-Scrape-Timeout-Seconds, X-Custom, Host]
        body: |
          # TYPE h histogram
          h_bucket{le="1"} 1
          h_bucket{le="+Inf"} 2
          h_sum 1
          h_count 2
          long_name{zone="exposed"} 1
differences:
  - summary: '`up` and the `scrape_*` series keep a target label such as `exported_zone`. Alloy can remove it if the target also has
      `zone`.'
    reason: Targets that differ only in that label keep separate series.
    cases: [exported-target-labels]
  - summary: A target label with an invalid name is omitted with a warning. Alloy fails every scrape of the target.
    reason: The data of the target is kept.
    cases: [invalid-target-labels]
  - summary: A scrape that is malformed or exceeds `sample_limit` marks all previous series as stale. Alloy omits the series that it
      parsed before the failure.
    reason: Queries do not return outdated values, as after any other failed scrape.
    cases: [staleness-after-rejected-body]
  - summary: "A zero `scrape_timeout` is an error at load time. Alloy loads it and collects no samples."
    reason: "The error names the argument at load time. Alloy starts, but loses the data."
    cases: ['arguments \[.* > scrape_timeout = "0s"\]']

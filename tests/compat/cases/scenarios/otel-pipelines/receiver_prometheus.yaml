# The default scope has the agent's own version, which changes with every release, so a transform replaces it.
defaults:
  config: |
    prometheus.scrape "s" {
      targets         = [{__address__ = "${SERVER}", ${TARGET}}]
      scrape_interval = "1s"
      scrape_timeout  = "900ms"
      forward_to      = [otelcol.receiver.prometheus.p.receiver]
      ${ARGUMENTS}
    }
    otelcol.receiver.prometheus "p" {
      output { metrics = [otelcol.processor.transform.version.input] }
    }
    otelcol.processor.transform "version" {
      metric_statements {
        context    = "scope"
        statements = [`set(version, "agent") where name == "otelcol/prometheusreceiver" and version != ""`]
      }
      output { metrics = [otelcol.exporter.otlphttp.out.input] }
    }
  quiet: 3
  with: {TARGET: "team = \"a\""}
  serve:
    - path: "/metrics"
      headers: {Content-Type: "text/plain; version=0.0.4"}
      body: |
        # HELP requests_total Requests.
        # TYPE requests_total counter
        requests_total{code="200",empty=""} 3
        # TYPE plain counter
        plain 4
        # TYPE temperature gauge
        temperature{le="1",quantile="2",__private="x"} -1.5
        untyped NaN
        # HELP latency Latency.
        # TYPE latency histogram
        latency_bucket{le="1"} 3
        latency_bucket{le="0.5"} 1
        latency_bucket{le="+Inf"} 6
        latency_sum 9.5
        latency_count 6
        # TYPE latency_created gauge
        latency_created 1700000000
        # TYPE no_count histogram
        no_count_bucket{le="+Inf"} 1
        # TYPE no_buckets histogram
        no_buckets_count 2
        # TYPE pause summary
        pause{quantile="0.9"} 2
        pause{quantile="0.5"} 1
        pause_sum 4
        pause_count 3
        # TYPE target_info gauge
        target_info{region="eu",server_port="own"} 1
        otel_scope_info{otel_scope_name="lib",otel_scope_version="1",color="red"} 1
        scoped{otel_scope_name="lib",otel_scope_version="1"} 1
        with_schema{otel_scope_name="other",otel_scope_schema_url="https://example.com/1.0"} 1
        only_version{otel_scope_version="2"} 1
cases:
  - name: text
    with:
      ARGUMENTS: |
        honor_metadata = true
  - name: without-metadata
    with: {ARGUMENTS: ""}
  - name: openmetrics
    with:
      ARGUMENTS: |
        honor_metadata = true
    serve:
      - path: "/metrics"
        headers: {Content-Type: "application/openmetrics-text; version=1.0.0"}
        body: |
          # TYPE sent_bytes counter
          # UNIT sent_bytes bytes
          # HELP sent_bytes Sent.
          sent_bytes_total 3
          # TYPE use_ratio gauge
          # UNIT use_ratio ratio
          use_ratio 0.5
          # TYPE speed_meters_per_second gauge
          # UNIT speed_meters_per_second meters_per_second
          speed_meters_per_second 2
          # TYPE build info
          build_info{version="1"} 1
          # TYPE state stateset
          state{state="on"} 1
          # TYPE wait_seconds histogram
          # UNIT wait_seconds seconds
          wait_seconds_bucket{le="1.0"} 1
          wait_seconds_bucket{le="+Inf"} 2
          wait_seconds_sum 3
          wait_seconds_count 2
          wait_seconds_created 1700000000.5
          # TYPE queue gaugehistogram
          queue_bucket{le="+Inf"} 2
          queue_gcount 2
          queue_gsum 3
          # TYPE other unknown
          other 1
          # EOF
  - name: counter-created
    with:
      ARGUMENTS: |
        honor_metadata = true
    serve:
      - path: "/metrics"
        headers: {Content-Type: "application/openmetrics-text; version=1.0.0"}
        body: |
          # TYPE sent counter
          sent_total 3
          sent_created 1700000000
          # EOF
  - name: exemplars
    with:
      ARGUMENTS: |
        honor_metadata = true
    config: |
      prometheus.scrape "s" {
        targets         = [{__address__ = "${SERVER}", ${TARGET}}]
        scrape_interval = "1s"
        scrape_timeout  = "900ms"
        forward_to      = [otelcol.receiver.prometheus.p.receiver]
        ${ARGUMENTS}
      }
      otelcol.receiver.prometheus "p" {
        output { metrics = [otelcol.processor.transform.version.input] }
      }
      otelcol.processor.transform "version" {
        metric_statements {
          context    = "scope"
          statements = [`set(version, "agent") where name == "otelcol/prometheusreceiver" and version != ""`]
        }
        output { metrics = [otelcol.processor.filter.exemplars.input] }
      }
      // Keeps only the scrapes that carry exemplars.
      otelcol.processor.filter "exemplars" {
        metrics { datapoint = ["Len(exemplars) == 0"] }
        output { metrics = [otelcol.exporter.otlphttp.out.input] }
      }
    serve:
      - path: "/metrics"
        headers: {Content-Type: "application/openmetrics-text; version=1.0.0"}
        body: |
          # TYPE sent counter
          sent_total{id="full"} 3 # {trace_id="0102030405060708090a0b0c0d0e0f10",span_id="0102030405060708",k="v"} 1.5 1700000000
          sent_total{id="short"} 1 # {Trace_ID="0a0b",span_id="xyz"} 1 1700000000
          # TYPE wait histogram
          wait_bucket{le="1.0"} 1 # {k="v"} 0.5 1700000000
          wait_bucket{le="+Inf"} 2
          wait_sum 3
          wait_count 2
          # EOF
  - name: resources
    with:
      ARGUMENTS: |
        honor_metadata = true
        honor_labels   = true
      TARGET: "__meta_kubernetes_pod_name = \"web-0\", __meta_kubernetes_namespace = \"ns\", __meta_kubernetes_pod_controller_kind = \"StatefulSet\", __meta_kubernetes_pod_controller_name = \"web\""
    serve:
      - path: "/metrics"
        headers: {Content-Type: "text/plain; version=0.0.4"}
        body: |
          a{job="j",instance="name"} 1
          a{job="j",instance="name:80"} 1
          a{job="j",instance="localhost:80"} 1
          a{job="j",instance="127.0.0.2:80"} 1
          a{job="j",instance="[::1]:80"} 1
          a{job="j",instance="[2001:db8::1]:80"} 1
          a{job="j",instance="2001:db8::1"} 1
          a{job="j",instance="[::]:80"} 1
          a{job="j",instance="http://name:80/p"} 1
          a{job="j",instance=":80"} 1
differences:
  - summary: "`otelcol.receiver.prometheus` sets the version of the default scope to the version of the collector. Alloy sets its own version."
    reason: "The version identifies the program that produced the data."
  - summary: "`otelcol.receiver.prometheus` converts the `_created` series of a counter to a gauge with the creation time. Alloy emits a sum whose value is always 0."
    reason: "The series keeps its value, as it does without metadata."
    cases: [counter-created]
  - summary: "A scraped exemplar reaches `otelcol.receiver.prometheus` once. Alloy repeats it with every scrape until the target replaces it."
    reason: "Backends do not receive duplicates."

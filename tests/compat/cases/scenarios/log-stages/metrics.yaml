defaults:
  send:
    - logs: '${LINES}'
cases:
  - name: numbers
    config: |
      loki.source.api "in" {
        http {
          listen_address = "${HOST}"
          listen_port    = 21001
        }
        use_incoming_timestamp = true
        forward_to             = [loki.process.p.receiver]
      }
      loki.process "p" {
        forward_to = [loki.write.out.receiver]
        stage.json { expressions = {v = ""} }
        stage.metrics {
          metric.gauge {
            name = "v"
            action = "set"
          }
          metric.counter {
            name = "seen"
            source = "v"
            action = "inc"
          }
        }
        stage.static_labels { values = {pipeline = "p"} }
      }
      prometheus.scrape "self" {
        targets         = [{__address__ = "${AGENT}"}]
        scrape_interval = "500ms"
        scrape_timeout  = "500ms"
        forward_to      = [prometheus.relabel.keep.receiver]
      }
      prometheus.relabel "keep" {
        forward_to = [prometheus.remote_write.out.receiver]
        rule {
          action        = "keep"
          source_labels = ["__name__"]
          regex         = "(loki_process_custom|my)_.*"
        }
      }
    with:
      LINES:
        - {line: '{"v":1.5}', labels: {job: v00}}
        - {line: '{"v":"2"}', labels: {job: v01}}
        - {line: '{"v":"1e3"}', labels: {job: v02}}
        - {line: '{"v":"250ms"}', labels: {job: v03}}
        - {line: '{"v":"1h2m"}', labels: {job: v04}}
        - {line: '{"v":"-1.5s"}', labels: {job: v05}}
        - {line: '{"v":"+3s"}', labels: {job: v06}}
        - {line: '{"v":" 4"}', labels: {job: v07}}
        - {line: '{"v":"0x1p4"}', labels: {job: v08}}
        - {line: '{"v":"1_0"}', labels: {job: v09}}
        - {line: '{"v":"1d"}', labels: {job: v10}}
        - {line: '{"v":"Inf"}', labels: {job: v11}}
        - {line: '{"v":"x"}', labels: {job: v12}}
        - {line: '{"v":""}', labels: {job: v13}}
        - {line: '{"v":true}', labels: {job: v14}}
        - {line: '{"v":false}', labels: {job: v15}}
        - {line: '{"v":null}', labels: {job: v16}}
        - {line: '{"v":[1]}', labels: {job: v17}}
        - {line: '{"v":"1µs"}', labels: {job: v18}}
        - {line: '{"v":"1e999"}', labels: {job: v19}}
        - {line: '{"v":".5"}', labels: {job: v20}}
    quiet: 8
  - name: actions
    config: |
      loki.source.api "in" {
        http {
          listen_address = "${HOST}"
          listen_port    = 21001
        }
        use_incoming_timestamp = true
        forward_to             = [loki.process.p.receiver]
      }
      loki.process "p" {
        forward_to = [loki.write.out.receiver]
        stage.logfmt { regex = "." }
        stage.metrics {
          metric.counter {
            name = "lines"
            action = "inc"
            match_all = true
          }
          metric.counter {
            name = "bytes"
            action = "add"
            match_all = true
            count_entry_bytes = true
            prefix = "my_"
          }
          metric.counter {
            name = "nothing"
            action = "add"
            match_all = true
          }
          metric.counter {
            name = "sum"
            source = "v"
            action = "add"
            prefix = ""
          }
          metric.counter {
            name = "twos"
            source = "v"
            value = "2"
            action = "inc"
          }
          metric.gauge {
            name = "set"
            source = "v"
            action = "set"
          }
          metric.gauge {
            name = "inc"
            source = "v"
            action = "inc"
          }
          metric.gauge {
            name = "dec"
            source = "v"
            action = "dec"
          }
          metric.gauge {
            name = "add"
            source = "v"
            action = "add"
          }
          metric.gauge {
            name = "sub"
            source = "v"
            action = "sub"
          }
          metric.histogram {
            name = "v"
            buckets = [0.5, 2, 1000000]
          }
          metric.histogram {
            name = "default_buckets"
            source = "v"
            buckets = []
          }
          metric.histogram {
            name = "only_twos"
            source = "v"
            value = "2"
            buckets = [1]
          }
        }
        stage.static_labels { values = {pipeline = "p"} }
      }
      prometheus.scrape "self" {
        targets         = [{__address__ = "${AGENT}"}]
        scrape_interval = "500ms"
        scrape_timeout  = "500ms"
        forward_to      = [prometheus.relabel.keep.receiver]
      }
      prometheus.relabel "keep" {
        forward_to = [prometheus.remote_write.out.receiver]
        rule {
          action        = "keep"
          source_labels = ["__name__"]
          regex         = "(loki_process_custom|my)_.*"
        }
      }
    with:
      LINES:
        - v=2
        - v=0.25
        - v=x
        - é
        - v=2
        - {line: v=7, labels: {job: test, pod: p, '__hidden': x}}
    quiet: 8

defaults:
  send:
    - logs: '${LINES}'
cases:
  - name: actions
    config: |
      loki.source.api "in" {
        http {
          listen_address = "${HOST}"
          listen_port    = 21001
        }
        use_incoming_timestamp = true
        forward_to             = [loki.relabel.c.receiver]
      }
      loki.relabel "c" {
        forward_to = [loki.write.out.receiver]
        rule {
          action = "drop"
          source_labels = ["job"]
          regex = "drop"
        }
        rule {
          action = "keep"
          source_labels = ["none"]
          regex = ""
        }
        rule {
          source_labels = ["app", "env"]
          regex = `(?P<n>.+)-(\d);(.*)`
          target_label = "r_${2}"
          replacement = "$n/${3}/$3x/$$"
        }
        rule {
          action = "lowercase"
          source_labels = ["app"]
          target_label = "lower"
        }
        rule {
          action = "uppercase"
          source_labels = ["app"]
          target_label = "upper"
        }
        rule {
          action = "labelmap"
          regex = "__meta_(.+)"
        }
        rule {
          action = "dropequal"
          source_labels = ["job"]
          target_label = "app2"
        }
        rule {
          action = "hashmod"
          source_labels = ["app"]
          modulus = 7
          target_label = "shard"
        }
        rule {
          action = "labeldrop"
          regex = "tmp_.*"
        }
        rule {
          target_label = "env"
          replacement = ""
        }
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
          regex         = "loki_relabel_entries.*"
        }
      }
    with:
      LINES:
        - {line: line 0, labels: {job: a, app: Web-1, env: prod, '__meta_x': 'y'}, metadata: {m: '1'}}
        - {line: line 1, labels: {job: drop}, metadata: {m: '1'}}
        - {line: line 2, labels: {job: b, app: b, tmp_a: '1'}, metadata: {m: '1'}}
        - {line: line 3, labels: {only: x}, metadata: {m: '1'}}
        - {line: line 4, labels: {job: c, app: "é\nx"}, metadata: {m: '1'}}
    quiet: 8
  - name: no-labels-left
    config: |
      loki.source.api "in" {
        http {
          listen_address = "${HOST}"
          listen_port    = 21001
        }
        use_incoming_timestamp = true
        forward_to             = [loki.relabel.c.receiver]
      }
      loki.relabel "c" {
        forward_to = [loki.write.out.receiver]
        rule {
          action = "labelkeep"
          regex = "job|app"
        }
        rule {
          action = "keepequal"
          source_labels = ["job"]
          target_label = "job"
        }
      }
    with:
      LINES:
        - {line: line 0, labels: {job: a, app: Web-1, env: prod, '__meta_x': 'y'}, metadata: {m: '1'}}
        - {line: line 1, labels: {job: drop}, metadata: {m: '1'}}
        - {line: line 2, labels: {job: b, app: b, tmp_a: '1'}, metadata: {m: '1'}}
        - {line: line 3, labels: {only: x}, metadata: {m: '1'}}
        - {line: line 4, labels: {job: c, app: "é\nx"}, metadata: {m: '1'}}
  - name: arguments
    vary: [loki.relabel]
    config: |
      loki.source.api "in" {
        http {
          listen_address = "${HOST}"
          listen_port    = 21001
        }
        use_incoming_timestamp = true
        forward_to             = [loki.relabel.c.receiver]
      }
      loki.relabel "c" {
        forward_to = [loki.write.out.receiver]
        rule {
          source_labels = ["job", "app"]
          regex = "(.);(.*)"
          target_label = "t"
          replacement = "$2"
        }
      }
    with:
      LINES:
        - {line: line 0, labels: {job: a, app: Web-1, env: prod, '__meta_x': 'y'}, metadata: {m: '1'}}
        - {line: line 1, labels: {job: drop}, metadata: {m: '1'}}
        - {line: line 2, labels: {job: b, app: b, tmp_a: '1'}, metadata: {m: '1'}}
        - {line: line 3, labels: {only: x}, metadata: {m: '1'}}
        - {line: line 4, labels: {job: c, app: "é\nx"}, metadata: {m: '1'}}

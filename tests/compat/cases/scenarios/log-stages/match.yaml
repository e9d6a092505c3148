defaults:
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
      ${STAGES}
    }
  send:
    - logs: '${LINES}'
cases:
  - name: selectors
    with:
      STAGES: |
        stage.match {
          selector = `{app="web"}`
          stage.static_labels { values = {m00 = "yes"} }
        }
        stage.match {
          selector = `{app!="web"}`
          stage.static_labels { values = {m01 = "yes"} }
        }
        stage.match {
          selector = `{app=~"web"}`
          stage.static_labels { values = {m02 = "yes"} }
        }
        stage.match {
          selector = `{app=~"web.*|x"}`
          stage.static_labels { values = {m03 = "yes"} }
        }
        stage.match {
          selector = `{app!~"w.+2"}`
          stage.static_labels { values = {m04 = "yes"} }
        }
        stage.match {
          selector = `{app=""}`
          stage.static_labels { values = {m05 = "yes"} }
        }
        stage.match {
          selector = `{app=~".*"}`
          stage.static_labels { values = {m06 = "yes"} }
        }
        stage.match {
          selector = `{app!=""}`
          stage.static_labels { values = {m07 = "yes"} }
        }
        stage.match {
          selector = `{env=~"a.b"}`
          stage.static_labels { values = {m08 = "yes"} }
        }
        stage.match {
          selector = `{app=~"(?i)WEB"}`
          stage.static_labels { values = {m09 = "yes"} }
        }
        stage.match {
          selector = " { job = \"test\" ,\n app =~ \"w.*\" } "
          stage.static_labels { values = {m10 = "yes"} }
        }
        stage.match {
          selector = `{job="test"} |= "GET"`
          stage.static_labels { values = {m11 = "yes"} }
        }
        stage.match {
          selector = `{job="test"} != "GET"`
          stage.static_labels { values = {m12 = "yes"} }
        }
        stage.match {
          selector = `{job=~".+"} |~ "^second"`
          stage.static_labels { values = {m13 = "yes"} }
        }
        stage.match {
          selector = `{job=~".+"} |~ "(?m)^second"`
          stage.static_labels { values = {m14 = "yes"} }
        }
        stage.match {
          selector = `{job=~".+"} !~ "\\d+"`
          stage.static_labels { values = {m15 = "yes"} }
        }
        stage.match {
          selector = `{job=~".+"} |= "\"q\"" |~ "2.." != "x"`
          stage.static_labels { values = {m16 = "yes"} }
        }
        stage.match {
          selector = `{job=~".+"} |= ""`
          stage.static_labels { values = {m17 = "yes"} }
        }
        stage.match {
          selector = `{job=~".+"} != ""`
          stage.static_labels { values = {m18 = "yes"} }
        }
        stage.match {
          selector = `{job=~".+"} |= "\u00e9"`
          stage.static_labels { values = {m19 = "yes"} }
        }
        stage.match {
          selector = `{job=~".+"} |= "\xc3\xa9"`
          stage.static_labels { values = {m20 = "yes"} }
        }
        stage.match {
          selector = `{job=~".+"} |= "\\c\t"`
          stage.static_labels { values = {m21 = "yes"} }
        }
        stage.match {
          selector = `{job=~".+"} |= "\101" `
          stage.static_labels { values = {m22 = "yes"} }
        }
        stage.match {
          selector = `{m00="yes"}`
          stage.static_labels { values = {m23 = "yes"} }
        }
        stage.match {
          selector = `{job=~".+"} |~ "error.second"`
          stage.static_labels { values = {m24 = "yes"} }
        }
      LINES:
        - {line: GET /a "q" 200, labels: {job: test, app: web}}
        - {line: "error\nsecond é", labels: {job: test, app: web-2, env: "a\nb"}}
        - {line: "a.b\\c\t", labels: {job: other}}
        - ''
  - name: syntax-comment
    with:
      STAGES: |
        stage.match {
          selector = "/* a */ {app /* b */ = \"web\" // c\n} |= \"/a\" // d"
          stage.static_labels { values = {m00 = "yes"} }
        }
      LINES:
        - {line: GET /a "q" 200, labels: {job: test, app: web}}
        - {line: "error\nsecond é", labels: {job: test, app: web-2, env: "a\nb"}}
        - {line: "a.b\\c\t", labels: {job: other}}
        - ''
  - name: syntax-backquotes
    with:
      STAGES: |
        stage.match {
          selector = "{app=`web`}"
          stage.static_labels { values = {m00 = "yes"} }
        }
      LINES:
        - {line: GET /a "q" 200, labels: {job: test, app: web}}
        - {line: "error\nsecond é", labels: {job: test, app: web-2, env: "a\nb"}}
        - {line: "a.b\\c\t", labels: {job: other}}
        - ''
  - name: syntax-empty
    with:
      STAGES: |
        stage.match {
          selector = "{}"
          stage.static_labels { values = {m00 = "yes"} }
        }
      LINES:
        - {line: GET /a "q" 200, labels: {job: test, app: web}}
        - {line: "error\nsecond é", labels: {job: test, app: web-2, env: "a\nb"}}
        - {line: "a.b\\c\t", labels: {job: other}}
        - ''
  - name: syntax-comma
    with:
      STAGES: |
        stage.match {
          selector = `{app="web",}`
          stage.static_labels { values = {m00 = "yes"} }
        }
      LINES:
        - {line: GET /a "q" 200, labels: {job: test, app: web}}
        - {line: "error\nsecond é", labels: {job: test, app: web-2, env: "a\nb"}}
        - {line: "a.b\\c\t", labels: {job: other}}
        - ''
  - name: syntax-parser
    with:
      STAGES: |
        stage.match {
          selector = `{app="web"} | json`
          stage.static_labels { values = {m00 = "yes"} }
        }
      LINES:
        - {line: GET /a "q" 200, labels: {job: test, app: web}}
        - {line: "error\nsecond é", labels: {job: test, app: web-2, env: "a\nb"}}
        - {line: "a.b\\c\t", labels: {job: other}}
        - ''
  - name: nested
    with:
      STAGES: |
        stage.logfmt { mapping = {app = "", v = ""} }
        stage.match {
          selector = `{app="web"}`
          stage.labels { values = {inner = "app"} }
          stage.match {
            selector = `{inner="web"} |= "drop"`
            action = "drop"
          }
          stage.template {
            source = "v"
            template = "{{ .Value }}!"
          }
        }
        stage.structured_metadata { values = {x = "app", v = ""} }
      LINES:
        - {line: app=line v=1 drop, labels: {app: web, job: t}}
        - {line: app=line v=2, labels: {app: web, job: t}}
        - app=line v=3
  - name: arguments
    vary: [loki.process]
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
        stage.match {
          selector = `{job="test"} |= "x"`
          action = "drop"
          drop_counter_reason = "r"
        }
      }
    with:
      LINES:
        - x
        - 'y'
  - name: drop
    config: |
      loki.source.api "in" {
        http {
          listen_address = "${HOST}"
          listen_port    = 21001
        }
        use_incoming_timestamp = true
        forward_to             = [loki.process.exists.receiver, loki.process.both.receiver, loki.process.value.receiver, loki.process.joined.receiver, loki.process.missing.receiver, loki.process.label.receiver, loki.process.spaces.receiver, loki.process.comma.receiver, loki.process.line.receiver, loki.process.longer.receiver, loki.process.older.receiver, loki.process.combined.receiver]
      }
      loki.process "exists" {
        forward_to = [loki.write.out.receiver]
        stage.json { expressions = {a = "", b = ""} }
        stage.drop { source = "a" }
        stage.static_labels { values = {pipeline = "exists"} }
      }
      loki.process "both" {
        forward_to = [loki.write.out.receiver]
        stage.json { expressions = {a = "", b = ""} }
        stage.drop { source = "a,b" }
        stage.static_labels { values = {pipeline = "both"} }
      }
      loki.process "value" {
        forward_to = [loki.write.out.receiver]
        stage.json { expressions = {a = "", b = ""} }
        stage.drop {
          source = "a"
          value = "1"
        }
        stage.static_labels { values = {pipeline = "value"} }
      }
      loki.process "joined" {
        forward_to = [loki.write.out.receiver]
        stage.json { expressions = {a = "", b = ""} }
        stage.drop {
          source = "a,b"
          value = "1;x"
        }
        stage.static_labels { values = {pipeline = "joined"} }
      }
      loki.process "missing" {
        forward_to = [loki.write.out.receiver]
        stage.json { expressions = {a = "", b = ""} }
        stage.drop {
          source = "none"
          expression = "^$"
        }
        stage.static_labels { values = {pipeline = "missing"} }
      }
      loki.process "label" {
        forward_to = [loki.write.out.receiver]
        stage.json { expressions = {a = "", b = ""} }
        stage.drop {
          source = "job"
          value = "b"
        }
        stage.static_labels { values = {pipeline = "label"} }
      }
      loki.process "spaces" {
        forward_to = [loki.write.out.receiver]
        stage.json { expressions = {a = "", b = ""} }
        stage.drop {
          source = "a, b"
          expression = "^1$"
        }
        stage.static_labels { values = {pipeline = "spaces"} }
      }
      loki.process "comma" {
        forward_to = [loki.write.out.receiver]
        stage.json { expressions = {a = "", b = ""} }
        stage.drop { source = "a," }
        stage.static_labels { values = {pipeline = "comma"} }
      }
      loki.process "line" {
        forward_to = [loki.write.out.receiver]
        stage.json { expressions = {a = "", b = ""} }
        stage.drop { expression = "^p" }
        stage.static_labels { values = {pipeline = "line"} }
      }
      loki.process "longer" {
        forward_to = [loki.write.out.receiver]
        stage.json { expressions = {a = "", b = ""} }
        stage.drop { longer_than = "7B" }
        stage.static_labels { values = {pipeline = "longer"} }
      }
      loki.process "older" {
        forward_to = [loki.write.out.receiver]
        stage.json { expressions = {a = "", b = ""} }
        stage.drop { older_than = "24h" }
        stage.static_labels { values = {pipeline = "older"} }
      }
      loki.process "combined" {
        forward_to = [loki.write.out.receiver]
        stage.json { expressions = {a = "", b = ""} }
        stage.drop {
          longer_than = "7B"
          expression = "x"
        }
        stage.static_labels { values = {pipeline = "combined"} }
      }
    with:
      LINES:
        - '{"a":1}'
        - '{"a":1.0,"b":"x"}'
        - '{"a":"1\n"}'
        - '{}'
        - {line: plain, labels: {job: b}}
        - {line: recent, timestamp: '${NOW}'}
  - name: drop-arguments
    vary: [loki.process]
    vary_except: ['stage\.logfmt']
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
        stage.drop {
          source = "a,b"
          separator = "-"
          expression = "1-2|1;3"
        }
      }
    with:
      LINES:
        - a=1 b=2
        - a=1 b=3
        - c=1-2
        - end
  - name: limit-and-sampling
    config: |
      loki.source.api "in" {
        http {
          listen_address = "${HOST}"
          listen_port    = 21001
        }
        use_incoming_timestamp = true
        forward_to             = [loki.process.dropping.receiver, loki.process.by_label.receiver, loki.process.none.receiver, loki.process.all.receiver, loki.process.dropped.receiver]
      }
      loki.process "dropping" {
        forward_to = [loki.write.out.receiver]
        stage.limit {
          rate = 0.001
          burst = 2
          drop = true
        }
        stage.static_labels { values = {pipeline = "dropping"} }
      }
      loki.process "by_label" {
        forward_to = [loki.write.out.receiver]
        stage.limit {
          rate = 0.001
          burst = 1
          drop = true
          by_label_name = "app"
        }
        stage.static_labels { values = {pipeline = "by_label"} }
      }
      loki.process "none" {
        forward_to = [loki.write.out.receiver]
        stage.sampling {
          rate = 0
          drop_counter_reason = "r"
        }
        stage.static_labels { values = {pipeline = "none"} }
      }
      loki.process "all" {
        forward_to = [loki.write.out.receiver]
        stage.sampling { rate = 1 }
        stage.static_labels { values = {pipeline = "all"} }
      }
      loki.process "dropped" {
        forward_to = [loki.write.out.receiver]
        stage.drop { expression = "1" }
        stage.match {
          selector = `{app="b"}`
          action = "drop"
        }
        stage.truncate {
          rule { limit = "2B" }
        }
        stage.static_labels { values = {pipeline = "dropped"} }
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
          regex         = "loki_process_(dropped|truncated).*"
        }
      }
    with:
      LINES:
        - {line: line 0, labels: {job: t, app: a}}
        - {line: line 1, labels: {job: t, app: a}}
        - {line: line 2, labels: {job: t, app: b}}
        - {line: line 3, labels: {job: t}}
        - {line: line 4, labels: {job: t, app: b}}
        - {line: line 5, labels: {job: t}}
        - {line: line 6, labels: {job: t, app: a}}
    quiet: 8
  - name: limit-delay
    with:
      STAGES: |
        stage.limit {
          rate = 20
          burst = 1
        }
      LINES:
        - a
        - b
        - c
        - d
        - e
  - name: counters-without-drops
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
        stage.drop { expression = "never" }
        stage.json {
          regex = "."
          drop_malformed = true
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
          regex         = "loki_process_dropped.*"
        }
      }
    with:
      LINES:
        - plain
        - '{}'
    quiet: 8
  - name: unknown-escape
    with:
      STAGES: |
        stage.match {
          selector = `{job="test"} |~ "^a\s+b"`
          stage.static_labels { values = {matched = "yes"} }
        }
      LINES:
        - a b
        - asb
differences:
  - summary: The selector of `stage.match` passes an escape sequence such as `\s` to the regular expression. Alloy requires a doubled backslash.
    reason: The meaning is unambiguous, so the selector is accepted.
    cases: [unknown-escape]
  - summary: The selector of `stage.match` accepts strings in backquotes. Alloy rejects them.
    reason: They are valid LogQL.
    cases: [syntax-backquotes]
  - summary: '`loki_process_dropped_lines_total` starts at 0 for each configured reason, and counts malformed JSON. Alloy creates a series at the first
      drop and does not count malformed JSON.'
    reason: '`increase()` includes the first drop, and no line is dropped without being counted.'
    cases: [counters-without-drops]

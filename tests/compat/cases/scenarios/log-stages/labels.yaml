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
  - name: labels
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
        stage.json { regex = "." }
        stage.labels { values = {a = "", n = null, b = "t", nil = "", o = "", copy = "pod", trace = "", none = ""} }
      }
    with:
      LINES:
        - {line: '{"a":"x","n":1.0,"t":true,"nil":null,"o":{"k":1}}', labels: {job: test, pod: p, nil: label}, metadata: {trace: '7', a: old}}
        - plain
  - name: empty-value
    with:
      STAGES: |
        stage.json { regex = "." }
        stage.labels { values = {pod = "", e = ""} }
        stage.match {
          selector = `{e=""}`
          stage.structured_metadata { values = {seen = "e"} }
        }
      LINES:
        - {line: '{"pod":"","e":""}', labels: {job: test, pod: p}}
  - name: static-drop-keep
    vary: [loki.process]
    with:
      STAGES: |
        stage.static_labels { values = {a = "1", pod = "new", e = "", n = null, q = "\"é\\\n", __hidden = "x"} }
        stage.label_drop { values = ["nil", "none"] }
        stage.labels { values = {old = "pod", dropped = "nil", late = "a"} }
        stage.label_keep { values = ["job", "pod", "q", "old", "dropped", "late", "nil", "__hidden"] }
      LINES:
        - {line: '{"a":"x","n":1.0,"t":true,"nil":null,"o":{"k":1}}', labels: {job: test, pod: p, nil: label}, metadata: {trace: '7', a: old}}
        - plain
  - name: dotted-name
    with:
      STAGES: |
        stage.static_labels { values = {"a.b" = "1"} }
      LINES:
        - x
  - name: no-labels
    with:
      STAGES: |
        stage.match {
          selector = `{job="test"}`
          stage.label_drop { values = ["job"] }
        }
      LINES:
        - x
        - {line: 'y', labels: {job: b}}
  - name: metadata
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
        stage.json { regex = "." }
        stage.static_labels { values = {pod = "changed"} }
        stage.structured_metadata {
          values = {a = "", p = "pod", "x.y" = "n", nil = null, none = ""}
          regex = "^[to]$"
        }
        stage.structured_metadata_drop { values = ["trace", "none"] }
      }
    with:
      LINES:
        - {line: '{"a":"x","n":1.0,"t":true,"nil":null,"o":{"k":1}}', labels: {job: test, pod: p, nil: label}, metadata: {trace: '7', a: old}}
        - plain
  - name: tenant
    vary: [loki.process]
    vary_except: ['stage\.json']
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
        stage.json { regex = "." }
        stage.tenant { source = "a" }
      }
    with:
      LINES:
        - {line: '{"a":"x","n":1.0,"t":true,"nil":null,"o":{"k":1}}', labels: {job: test, pod: p, nil: label}, metadata: {trace: '7', a: old}}
        - plain
        - '{"a":""}'
        - '{"a":5}'
        - {line: x, labels: {job: t, '__tenant_id__': given}}
  - name: tenant-label-and-value
    config: |
      loki.source.api "in" {
        http {
          listen_address = "${HOST}"
          listen_port    = 21001
        }
        use_incoming_timestamp = true
        forward_to             = [loki.process.label.receiver, loki.process.value.receiver, loki.process.kept.receiver]
      }
      loki.process "label" {
        forward_to = [loki.write.out.receiver]
        stage.tenant { label = "pod" }
        stage.static_labels { values = {pipeline = "label"} }
      }
      loki.process "value" {
        forward_to = [loki.write.out.receiver]
        stage.tenant { value = "v" }
        stage.labels { values = {t = "__tenant_id__"} }
        stage.static_labels { values = {pipeline = "value"} }
      }
      loki.process "kept" {
        forward_to = [loki.write.out.receiver]
        stage.tenant { value = "v" }
        stage.label_keep { values = ["job"] }
        stage.static_labels { values = {pipeline = "kept"} }
      }
    with:
      LINES:
        - {line: '{"a":"x","n":1.0,"t":true,"nil":null,"o":{"k":1}}', labels: {job: test, pod: p, nil: label}, metadata: {trace: '7', a: old}}
        - plain
differences:
  - summary: '`loki.write` sends the label `a.b` as `a_b`. Alloy sends the name unchanged.'
    reason: Loki rejects the whole request for an invalid label name.
    cases: [dotted-name]

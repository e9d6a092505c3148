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
  - name: cri
    with:
      STAGES: |
        stage.cri { }
        stage.structured_metadata { values = {flags = "", time = "", content = "", s = "stream"} }
      LINES:
        - '2023-05-06T07:08:09.123456789Z stdout F plain'
        - '2023-05-06T07:08:09.123456789Z stderr P one '
        - '2023-05-06T07:08:09.123456789Z stdout F between'
        - '2023-05-06T07:08:09.123456789Z stderr P two '
        - '2023-05-06T07:08:09.123456789Z stderr F three'
        - '2023-05-06T07:08:09.123456789Z stdout F'
        - '2023-05-06T07:08:09.123456789Z stdout F '
        - '2023-05-06T07:08:09.123456789Z stdout '
        - '2023-05-06T07:08:09.123456789Z stdout'
        - '2023-05-06T07:08:09.123456789Z stdout Failed'
        - '2023-05-06T07:08:09.123456789Z stdout no flag'
        - '2023-05-06T07:08:09.123456789Z stdout F  spaces '
        - '2023-05-06T07:08:09.123456789Z stdin F x'
        - "2023-05-06T07:08:09.123456789Z\tstdout F x"
        - '2023-05-06T07:08:09.123456789Z  stdout F x'
        - '2023-05-06T07:08:09.123456789Z stdout F:x y'
        - "2023-05-06T07:08:09.123456789Z stdout F a\nb"
        - ' stdout F time'
        - bad stdout F time
        - "a\tb stdout F time"
        - "a b stdout F time"
        - '2023-05-06T07:08:09+02:00 stdout F time'
        - '2023-05-06T07:08:09,5Z stdout F time'
        - '2023-05-06t07:08:09z stdout F time'
        - '2023-05-06T07:08:09.Z stdout F time'
        - '2023-05-06T7:08:09Z stdout F time'
        - '2023-02-30T07:08:09Z stdout F time'
        - '2023-05-06T07:08:09+25:00 stdout F time'
        - '2023-05-06T07:08:09.1234567891234Z stdout F time'
  - name: cri-arguments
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
        stage.cri {
          max_partial_lines = 2
          max_partial_line_size = 6
          max_partial_line_size_truncate = true
        }
      }
    with:
      LINES:
        - '2023-05-06T07:08:09.123456789Z stdout F a long full line'
        - '2023-05-06T07:08:09.123456789Z stdout P 1234'
        - '2023-05-06T07:08:09.123456789Z stdout P 5678'
        - '2023-05-06T07:08:09.123456789Z stdout F 9'
        - '2023-05-06T07:08:09.123456789Z stderr P a long first part'
        - '2023-05-06T07:08:09.123456789Z stderr F end'
  - name: cri-flush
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
        stage.cri {
          max_partial_lines = 2
          max_partial_line_size = 6
          max_partial_line_size_truncate = true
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
          regex         = "loki_process_cri.*"
        }
      }
    with:
      LINES:
        - {line: '2023-05-06T07:08:09.123456789Z stdout P a long first part', labels: {job: a}}
        - {line: '2023-05-06T07:08:09.123456789Z stdout P a long first part', labels: {job: b}}
        - {line: '2023-05-06T07:08:09.123456789Z stdout P a long first part', labels: {job: c}}
        - {line: '2023-05-06T07:08:09.123456789Z stdout F end', labels: {job: a}}
        - {line: '2023-05-06T07:08:09.123456789Z stdout F end', labels: {job: b}}
        - {line: '2023-05-06T07:08:09.123456789Z stdout F end', labels: {job: c}}
    quiet: 8
  - name: cri-limit-with-known-stream
    with:
      STAGES: |
        stage.cri { max_partial_lines = 1 }
      LINES:
        - '2023-05-06T07:08:09.123456789Z stdout P a'
        - '2023-05-06T07:08:09.123456789Z stdout P b'
        - '2023-05-06T07:08:09.123456789Z stdout F c'
  - name: docker
    with:
      STAGES: |
        stage.docker { }
        stage.structured_metadata { values = {output = "", timestamp = ""} }
      LINES:
        - '{"log":"a\n","stream":"stderr","time":"2023-05-06T07:08:09.123456789Z"}'
        - '{"log":"no time","stream":"stdout"}'
        - '{"log":"","stream":"stdout"}'
        - '{"LOG":"upper","Stream":"stdout","TIME":"2023-05-06T07:08:09.123456789Z"}'
        - '{"log":"null time","stream":"stdout","time":null}'
        - '{"log":"first","log":"second","stream":"stdout"}'
        - '{"log":"kept","log":null,"stream":"stdout"}'
        - '{"log":"cut \ud83d","stream":"stdout"}'
        - '{"log":"x","stream":1}'
        - '{"log":"x","stream":"stdout","attrs":{"a":[1]}}'
        - '["array","2023-05-06T07:08:09.123456789Z","stdout"]'
        - '{"log":"x","stream":"stdout"} y'
        - '{"log":"space","stream":"stdout","time":"2023-05-06 07:08:09Z"}'
        - 'null'
        - plain
  - name: multiline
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
        stage.multiline {
          firstline = "^S"
          max_lines = 3
          max_wait_time = "500ms"
          trim_newlines = true
        }
      }
    with:
      LINES:
        - "before\n"
        - {line: "S1\r\n", metadata: {m: '1'}}
        - {line: " a\n", metadata: {m: '2'}}
        - {line: S other, labels: {job: b}}
        - ''
        - ' c'
        - {line: ' d', labels: {job: b}}
        - ''
        - ' e'
        - ' f'
        - S2
        - S3
        - ' g'
  - name: multiline-limits
    config: |
      loki.source.api "in" {
        http {
          listen_address = "${HOST}"
          listen_port    = 21001
        }
        use_incoming_timestamp = true
        forward_to             = [loki.process.one.receiver, loki.process.empty.receiver]
      }
      loki.process "one" {
        forward_to = [loki.write.out.receiver]
        stage.multiline {
          firstline = "^S"
          max_lines = 1
          max_wait_time = "500ms"
        }
        stage.static_labels { values = {pipeline = "one"} }
      }
      loki.process "empty" {
        forward_to = [loki.write.out.receiver]
        stage.regex { expression = "(?P<v>.+)" }
        stage.multiline {
          firstline = "^$|^S"
          max_wait_time = "500ms"
        }
        stage.structured_metadata { regex = "^([^j]|j[^o])" }
        stage.static_labels { values = {pipeline = "empty"} }
      }
    with:
      LINES:
        - S1
        - ' a'
        - ' b'
        - S2
        - ''
        - ' c'
        - ' d'
  - name: streams-after-label-changes
    with:
      STAGES: |
        stage.label_drop { values = ["file"] }
        stage.logfmt { mapping = {t = "", job = ""} }
        stage.labels { values = {job = ""} }
        stage.timestamp {
          source = "t"
          format = "Unix"
        }
        stage.multiline {
          firstline = "^S"
          max_wait_time = "500ms"
        }
      LINES:
        - {line: S1 t=1600000000, labels: {job: a, file: '1'}}
        - {line: next, labels: {job: a, file: '2'}}
        - {line: S2 t=1600000000 job=a, labels: {job: b}}
        - {line: last, labels: {job: a}}
  - name: eventlogmessage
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
        stage.json { expressions = {message = "", Level = "", Description = ""} }
        stage.eventlogmessage { }
        stage.structured_metadata { regex = "^([^j]|j[^o])" }
      }
    with:
      LINES:
        - '{"message": "Logon.\r\nSecond line: x\r\n\r\nSubject:\r\n\tSecurity ID:\t\tS-1-5\r\n\tName:\t\r\n\tPath (x86):\tC:\\a\r\n\r\nRights:\t\tA\r\n\t\t\tB\r\n\r\nno
          colon\r\nLevel: 4\r\n1st: a\r\nGr\u00f6\u00dfe: 5\r\nLevel: 5\r\nEmpty:\r\nafter", "Level": "x"}'
        - '{"message": "", "Level": "x"}'
        - '{"message": "A: 1\nB: 2", "Level": "x"}'
        - '{"message": 5, "Level": "x"}'
        - '{"message":null}'
        - plain
  - name: windowsevent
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
        stage.json { expressions = {message = "", Level = "", Description = ""} }
        stage.windowsevent { }
        stage.structured_metadata { regex = "^([^j]|j[^o])" }
      }
    with:
      LINES:
        - '{"message": "Logon.\r\nSecond line: x\r\n\r\nSubject:\r\n\tSecurity ID:\t\tS-1-5\r\n\tName:\t\r\n\tPath (x86):\tC:\\a\r\n\r\nRights:\t\tA\r\n\t\t\tB\r\n\r\nno
          colon\r\nLevel: 4\r\n1st: a\r\nGr\u00f6\u00dfe: 5\r\nLevel: 5\r\nEmpty:\r\nafter", "Level": "x"}'
        - '{"message": "", "Level": "x"}'
        - '{"message": "A: 1\nB: 2", "Level": "x"}'
        - '{"message": 5, "Level": "x"}'
        - '{"message":null}'
        - plain
  - name: field-without-name
    with:
      STAGES: |
        stage.json { expressions = {message = ""} }
        stage.eventlogmessage { }
        stage.structured_metadata { regex = "^([^j]|j[^o])" }
      LINES:
        - '{"message":": value"}'
differences:
  - summary: At `max_partial_lines`, `stage.cri` still reassembles the lines of the streams that it already buffers. Alloy flushes them.
    reason: The line stays intact, and the number of buffered streams does not grow.
    cases: [cri-limit-with-known-stream]
  - summary: '`loki.write` adds the prefix `key_` to a structured metadata name without a letter or digit. Alloy sends the name unchanged.'
    reason: Loki rejects the whole request for such a name.
    cases: [field-without-name]

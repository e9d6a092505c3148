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
  - name: values
    with:
      STAGES: |
        stage.json { regex = "." }
        stage.structured_metadata { regex = "^([^j]|j[^o])" }
      LINES:
        - '{"a":1}'
        - '{"a":1.0}'
        - '{"a":-0}'
        - '{"a":-0.0}'
        - '{"a":1e3}'
        - '{"a":1E+21}'
        - '{"a":1e-7}'
        - '{"a":0.1}'
        - '{"a":123456789.123456789}'
        - '{"a":2.2250738585072011e-308}'
        - '{"a":8.41e21}'
        - '{"a":0.30000000000000004}'
        - '{"a":9007199254740992}'
        - '{"a":1e400}'
        - '{"a":1e-400}'
        - '{"a":01}'
        - '{"a":1.}'
        - '{"a":.5}'
        - '{"a":+1}'
        - '{"a":NaN}'
        - '{"a":true}'
        - '{"a":null}'
        - '{"a":""}'
        - '{"a":[]}'
        - '{"a":{}}'
        - '{"a":"\u0000"}'
        - '{"a":"\ud83d\ude00"}'
        - '{"a":"\ude00"}'
        - '{"a":"\q"}'
        - '{"a":"<&>"}'
        - '{"a":[1.0,1e3,1e21,1e20,1e-7,0.000001,-0,1.50,-0.0]}'
        - '{"a":{"b":{"<":["<&>\u2028\u007f\b\f\u001f\\b",null]}}}'
        - '{"a":{"k":1,"k":2}}'
        - '{"a":["\ud83d"]}'
        - '{"a":["é\/"]}'
        - '{"a":1,"a":2}'
        - '{"\u0061":1}'
        - "{\"a\":\"x\ty\"}"
        - " {\"a\":1}\n"
        - "\uFEFF{\"a\":1}"
        - '{"a":1}{"a":2}'
        - '{"a":1,}'
        - '{"job":"shadow","a":1}'
  - name: malformed
    with:
      STAGES: |
        stage.json {
          expressions = {a = ""}
          drop_malformed = true
        }
        stage.structured_metadata { regex = "^([^j]|j[^o])" }
      LINES:
        - 'null'
        - ' null '
        - '[]'
        - '1'
        - '"a"'
        - ''
        - 'true'
        - '{"a":1'
        - '{"a":1} x'
        - '{"a":1,"b":"\ud83d"}'
        - '{"a":1,"b":"\q"}'
        - "{\"a\":1,\"b\":\"\t\"}"
        - '{"a":1,"b":[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[[]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]]}'
        - '{}'
        - '{"a":"last"}'
  - name: large-integers
    with:
      STAGES: |
        stage.json { expressions = {a = "", b = "o.b", o = ""} }
        stage.structured_metadata { regex = "^([^j]|j[^o])" }
      LINES:
        - '{"a":9007199254740993,"o":{"b":9007199254740993}}'
        - '{"a":-1700000000123456789,"o":{"b":18446744073709551615}}'
  - name: out-of-range-number
    with:
      STAGES: |
        stage.json { expressions = {a = ""} }
        stage.structured_metadata { regex = "^([^j]|j[^o])" }
      LINES:
        - '{"a":1,"b":1e400}'
  - name: precedence
    with:
      STAGES: |
        stage.json {
          expressions = {a = "b", c = "o.x", level = "", n = "o.x.y.z", e = "abs(b)"}
          regex = "^(a|c)$"
        }
        stage.labels { values = {l2 = "level"} }
        stage.template {
          source = "t"
          template = "{{ .level }}"
        }
        stage.structured_metadata { regex = "^([^j]|j[^o])" }
      LINES:
        - {line: '{"a":"regex","b":"expression","c":"regex","o":{"x":1}}', labels: {job: test, level: label, e: kept}}
        - {line: '{"b":"expression","o":{"x":1},"level":"json"}', labels: {job: test, level: label, e: kept}}
        - {line: '{}', labels: {job: test, level: label, e: kept}}
        - {line: 'null', labels: {job: test, level: label, e: kept}}
  - name: random
    with:
      STAGES: |
        stage.json {
          expressions = {a = "", b = "", first = "a[0]", inner = "a.b"}
          drop_malformed = false
        }
        stage.structured_metadata { regex = "^([^j]|j[^o])" }
      LINES:
        - '${RANDOM}'
    random:
      seed: 2
      count: 200
      rules:
        start: ['{"a":<<value>>}', '{"a":<<value>>,"b":<<value>>}', '{ "b" : <<value>> , "a" : <<value>> }']
        value: ['<<number>>', '<<number>>', '"<<text>><<text>>"', '"<<text>>"', '[<<value>>,<<value>>]', '{"b":<<value>>}', 'null', 'true', '[]']
        number: ['<<digits>>', '-<<digits>>', '<<digits>>.<<digits>>', '0.<<digits>><<digits>><<digits>>', '<<digits>>e<<exponent>>', '<<digits>>.<<digits>>E-<<exponent>>']
        digits: ['1', '70', '123', '99999', '4503599', '1000000']
        exponent: ['0', '3', '7', '15', '21', '30']
        text: [x, ' ', é, '😀', '\"', '\\', '\n', '\u00e9', '\ud83d', '\ude00', '<', '&', '\u2029', '\/', '\b', "\x7F", '']
  - name: arguments
    vary: [loki.process]
    vary_except: ['stage\.(logfmt|structured_metadata)']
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
        stage.logfmt { mapping = {msg = ""} }
        stage.json {
          source = "msg"
          expressions = {x = "a"}
          regex = "^b"
          drop_malformed = true
        }
        stage.structured_metadata { regex = "^([^j]|j[^o])" }
      }
    with:
      LINES:
        - msg=broken
        - msg="{\"a\":1,\"bc\":2}"
        - '{"a":3}'
differences:
  - summary: '`stage.json` keeps every digit of a 64-bit integer. Alloy rounds integers above 2^53.'
    reason: Rounding corrupts IDs and nanosecond timestamps.
    cases: [large-integers]
  - summary: '`stage.json` extracts plain fields from a line in which another field has a number beyond the range of a float. Alloy extracts nothing.'
    reason: The line is valid JSON.
    cases: [out-of-range-number]

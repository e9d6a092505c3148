defaults:
  with: {RULES: ''}
  config: |
    loki.source.gelf "in" {
      listen_address         = "${IN}"
      use_incoming_timestamp = true
      relabel_rules          = loki.relabel.rules.rules
      forward_to             = [loki.write.out.receiver]
    }
    loki.relabel "rules" {
      forward_to = []
      rule {
        action = "labelmap"
        regex  = "__gelf_message_(.+)"
      }
      ${RULES}
    }
cases:
  - name: fields
    send:
      - {udp: '{"version":"1.1","host":"h","short_message":"level 1","timestamp":1700000000,"level":1}'}
      - {udp: '{"version":"1.1","host":"h","short_message":"level 2","timestamp":1700000000,"level":2}'}
      - {udp: '{"version":"1.1","host":"h","short_message":"level 3","timestamp":1700000000,"level":3}'}
      - {udp: '{"version":"1.1","host":"h","short_message":"level 4","timestamp":1700000000,"level":4}'}
      - {udp: '{"version":"1.1","host":"h","short_message":"level 5","timestamp":1700000000,"level":5}'}
      - {udp: '{"version":"1.1","host":"h","short_message":"level 6","timestamp":1700000000,"level":6}'}
      - {udp: '{"version":"1.1","host":"h","short_message":"level 7","timestamp":1700000000,"level":7}'}
      - {udp: '{"version":"1.1","host":"h","short_message":"level 8","timestamp":1700000000,"level":8}'}
      - {udp: '{"version":"1.1","host":"h","short_message":"level -1","timestamp":1700000000,"level":-1}'}
      - {udp: '{"version":"1.1","host":"h","short_message":"level 3.7","timestamp":1700000000,"level":3.7}'}
      - {udp: '{"version":"1.1","host":"h","short_message":"all","timestamp":1700000000,"full_message":"a\nb","level":6,"facility":"f","_z":1,"_a":"x"}'}
      - {udp: '{"version":"1.1","host":"h","short_message":"empty","timestamp":1700000000,"level":6,"full_message":"","facility":""}'}
      - udp: "{ \"short_message\": \"spaces and order\",\n \"host\": \"h\", \"_id\": 7, \"level\": 6 }"
      - {udp: '{"level":6}'}
      - {udp: '{"version":"1.1","host":"h","short_message":"<a> & \u00e9 \/ \u2028 \b \u007f \ud83d","timestamp":1700000000,"level":6}'}
      - {udp: '{"version":"1.1","host":"h","short_message":"values","timestamp":1700000000,"level":6,"_f":1.50,"_e":1e3,"_s":1e-7,"_l":1e21,"_n":null,"_b":true,"_o":{"z":[1,{"b":2,"a":"<"}],"a":{}}}'}
      - {udp: '{"version":"1.1","host":"h","short_message":"repeated","timestamp":1700000000,"level":6,"_a":1,"_a":2}'}
      - {udp: '{"host":"h","short_message":"time","level":6,"timestamp":1700000000.123}'}
      - {udp: '{"host":"h","short_message":"time","level":6,"timestamp":1700000000.123456}'}
      - {udp: '{"host":"h","short_message":"time","level":6,"timestamp":1700000000.1234567}'}
      - {udp: '{"host":"h","short_message":"time","level":6,"timestamp":0}'}
      - {udp: '{"host":"h","short_message":"time","level":6,"timestamp":-1.5}'}
      - {udp: '{"host":"h","short_message":"time","level":6,"timestamp":1.7e9}'}
      - udp: "{\"version\":\"1.1\",\"host\":\"h\",\"short_message\":\"newline\",\"timestamp\":1700000000,\"level\":6}\n"
      - udp: "{\"version\":\"1.1\",\"host\":\"h\",\"short_message\":\"nul\",\"timestamp\":1700000000,\"level\":6}\0"
  - name: lossy-fields
    send:
      - {udp: '{"version":"1.1","host":"h","short_message":"standard fields","timestamp":1700000000,"level":6,"custom":"x","file":"main.c","line":7}'}
      - {udp: '{"version":"1.1","host":"h","short_message":"level 0","timestamp":1700000000,"level":0}'}
      - {udp: '{"version":"1.1","host":"h","short_message":"no level","timestamp":1700000000}'}
      - {udp: '{"version":"1.1","host":"h","short_message":"large integer","timestamp":1700000000,"level":6,"_id":9007199254740993}'}
      - {udp: '{"version":"1.1","host":"h","short_message":"null","full_message":null,"timestamp":1700000000,"level":6}'}
      - {udp: '{"version":"1.1","host":"h","short_message":7,"timestamp":1700000000,"level":6}'}
      - {udp: '{"version":"1.1","host":"h","short_message":"xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx","timestamp":1700000000,"level":6}'}
      - {udp: '{"version":"1.1","host":"h","short_message":"last","timestamp":1700000000,"level":6}'}
  - name: transport
    send:
      - udp: {gzip: '{"version":"1.1","host":"h","short_message":"gzip","timestamp":1700000000,"level":6}'}
      - udp: {base64: eJyrVipLLSrOzM9TslIy1DNU0lHKyC8uAXIygMzijPyikvjc1OLixPRUoFhVTmYSULgkEyhUkphboGRlaG4ABTpKOallqTlKVma1AGFkGdY=}
      - udp: {base64: eAGrVipLLSrOzM9TslIy1DNU0lHKyC8uAXIygMzijPyikvjc1OLixPRUoFhVTmaSQloiUF5HqSQTKF6SmFugZGVobgAFOko5qWWpOUpWZrUA9IAbpA==}
      - udp: {base64: Hg8BAQEBAQEBAQIDZ2UiOiJjaHVua2VkIiwidGltZXN0YW1wIjoxNzAwMDAwMDAwLCJsZXZlbCI6Nn0=}
      - udp: {base64: Hg8CAgICAgICAgACH4sIAAAAAAACA6tWKkstKs7Mz1OyUjLUM1TSUcrI}
      - udp: {base64: Hg8BAQEBAQEBAQADeyJ2ZXJzaW9uIjoiMS4xIiwiaG8=}
      - udp: {base64: Hg8CAgICAgICAgECLy4BcjKAzOKM/KKS+NzU4uLE9FSgWHJGaV52aopCelVmAVC6JBMoVZKYW6BkZWhuAAU6SjmpZak5SlZmtQCHCcSVXAAAAA==}
      - udp: {base64: Hg8BAQEBAQEBAQEDc3QiOiJoIiwic2hvcnRfbWVzc2E=}
      - udp: {base64: Hg8DAwMDAwMDAwABeyJ2ZXJzaW9uIjoiMS4xIiwiaG9zdCI6ImgiLCJzaG9ydF9tZXNzYWdlIjoib25lIGNodW5rIiwidGltZXN0YW1wIjoxNzAwMDAwMDAwLCJsZXZlbCI6Nn0=}
      - udp: {base64: Hg8EBAQEBAQEBAACeyJ2ZXJzaW9u}
      - {udp: '{"version":"1.1","host":"h","short_message":"last","timestamp":1700000000,"level":6}'}
      - {udp: text}
      - {udp: '{"host":'}
      - {udp: '[1]'}
      - {udp: '[]'}
      - {udp: '"a"'}
      - {udp: '{"host":7,"short_message":"host"}'}
      - {udp: '{"version":"1.1","host":"h","short_message":"level","timestamp":1700000000,"level":"6"}'}
      - {udp: '{"short_message":"time","timestamp":"1"}'}
      - udp: {base64: H4t4eA==}
      - {udp: '{"version":"1.1","host":"h","short_message":"last","timestamp":1700000000,"level":6}'}
  - name: drop-rule
    with:
      RULES: |
        rule {
          action        = "drop"
          source_labels = ["level"]
          regex         = "debug"
        }
    send:
      - {udp: '{"version":"1.1","host":"h","short_message":"dropped","timestamp":1700000000,"level":7}'}
      - {udp: '{"version":"1.1","host":"h","short_message":"last","timestamp":1700000000,"level":6}'}
  - name: arguments
    vary: [loki.source.gelf]
    send:
      - {udp: '{"version":"1.1","host":"h","short_message":"text","timestamp":1700000000,"level":6}'}
differences:
  - summary: '`loki.source.gelf` keeps fields such as `file` and `line`, a level of 0, and integers above 2^53. It also accepts datagrams above 1420 bytes
      and message fields that are not strings. Alloy removes, rounds or drops them.'
    reason: No data is lost.
    cases: [lossy-fields]
  - summary: A GELF message without `level` has no `__gelf_message_level` label. Alloy sets it to `emergency`.
    reason: A missing level must not trigger alerts for the highest severity.
    cases: [lossy-fields]
  - summary: A `drop` rule in the `relabel_rules` of `loki.source.gelf` drops the message. Alloy forwards it without labels.
    reason: Dropping is the purpose of the rule, and Loki rejects a stream without labels.
    cases: [drop-rule]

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
    - logs: ${LINES}
cases:
  - name: random
    with:
      STAGES: |
        stage.logfmt { mapping = {a = "", b = "", level = "lvl"} }
        stage.structured_metadata { values = {a = "", b = "", level = ""} }
      LINES: ["${RANDOM}"]
    random:
      seed: 1
      count: 150
      rules:
        start: ["<<pair>>", "<<pair>><<space>><<pair>>", "<<pair>><<space>><<pair>><<space>><<pair>>"]
        space: [" ", " ", "  ", "\t"]
        pair: ["<<key>>=<<value>>", "<<key>>=<<value>>", '<<key>>="<<text>><<text>>"', "<<key>>", "<<key>>="]
        key: [a, b, lvl, a, b, é, "a.b", ""]
        value: ["1", info, "x=y", 'x"y', "é", "/p?q", "-", '\n']
        text: [x, " ", '\"', '\\', '\n', '\u00e9', '\ud83d', "\t", "=", '\q', ""]

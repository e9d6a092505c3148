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
  - name: random
    with:
      STAGES: |
        stage.logfmt { mapping = {a = "", b = "", level = "lvl"} }
        stage.structured_metadata { values = {a = "", b = "", level = ""} }
      LINES:
        - '${RANDOM}'
    random:
      seed: 1
      count: 250
      rules:
        start: ['<<pair>>', '<<pair>><<space>><<pair>>', '<<pair>><<space>><<pair>><<space>><<pair>>']
        space: [' ', ' ', '  ', "\t", "\n", "\r\n"]
        pair: ['<<key>>=<<value>>', '<<key>>=<<value>>', '<<key>>="<<text>><<text>>"', '<<key>>="<<text>><<text>>"', '<<key>>', '<<key>>=']
        key: [a, b, lvl, a, b, é, a.b, '']
        value: ['1', info, x=y, x"y, é, '/p?q', '-', '\n']
        text: [x, ' ', '\"', '\\', '\n', '\u00e9', '\ud83d', '\ude00', "\t", '=', '\q', '', '\''', '\/', "\n", '\u12']
  - name: tokens
    with:
      STAGES: |
        stage.logfmt { regex = "." }
        stage.structured_metadata { regex = "^([^j]|j[^o])" }
      LINES:
        - a="x"b=2
        - a="x""y" b=2
        - "a=1\nb=2"
        - "a=1 \"\nb=2"
        - a�=1 b=2
        - a=� b=2
        - a="�\n" b=2
        - "a=\x7F b=2"
        - "a=1 b"
        - a=1 a=2
        - a= b=
        - a="" b
        - a="\ud83d\ude00"
        - a="\ud83d\u0041"
        - a="\ude00x" b=1
        - a="\b\f\r\t"
        - a="\x41" b=1
        - a="x\
        - "a=\"\e[0m\" b=1"
        - a=="x"
        - a="\u+041" b=1
        - ''
  - name: arguments
    vary: [loki.process]
    vary_except: ['stage\.(json|structured_metadata)']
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
        stage.json { expressions = {msg = ""} }
        stage.logfmt {
          source = "msg"
          mapping = {x = "a", b = ""}
          regex = "^c"
        }
        stage.structured_metadata { regex = "^([^j]|j[^o])" }
      }
    with:
      LINES:
        - '{"msg":"a=1 b=2 cd=3 other=4"}'
        - a=5 b=6 c=7
        - '{"msg":7}'
        - '{"msg":null}'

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
  - name: decolorize-random
    with:
      STAGES: |
        stage.decolorize { }
      LINES:
        - '${RANDOM}'
    random:
      seed: 3
      count: 150
      rules:
        start: ['<<text>><<code>><<text>>', '<<code>><<text>><<code>>', '<<code>><<code>><<text>>']
        text: [ok, ERROR, ' 12 ', '[x]', m, é, ';', '']
        code: ["\e[<<n>>m", "\e[<<n>>;<<n>>m", "\e[38;5;<<n>>m", "\e[<<n>><<final>>", "\e[?25<<final>>", "\e(B", "\e<<final>>", "\x9B<<n>>m", "\e]0;title\a",
          "\e[", "\e[;<<n>>m", "\e#8"]
        'n': ['', '0', '1', '31', '255', '12345']
        final: [A, K, H, J, h, l, s, u, '~', '=', '>', '7', '@', X]
  - name: decolorize-long-sequences
    with:
      STAGES: |
        stage.decolorize { }
      LINES:
        - "\e[38:5:196mred\e[0m"
        - "\e]0;a title\atext"
        - "\e]8;;file:///a\e\\link\e]8;;\e\\"
  - name: pack
    vary: [loki.process]
    vary_except: ['stage\.(json|static_labels)']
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
        stage.json { expressions = {n = "", nil = "", app = ""} }
        stage.static_labels { values = {late = "x"} }
        stage.pack {
          labels = ["pod", "n", "nil", "app", "late", "missing", "pod"]
          ingest_timestamp = false
        }
      }
    with:
      LINES:
        - {line: '{"n":1.50,"nil":null}', labels: {job: test, pod: '<p>', app: a}}
        - {line: "a \"b\" <c> & \\ é \L \x01\b\f\x7F\t\n", labels: {job: test, pod: '<p>', app: a}}
        - {line: '', labels: {job: test, pod: '<p>', app: a}}
  - name: output
    with:
      STAGES: |
        stage.json { expressions = {m = ""} }
        stage.output { source = "m" }
      LINES:
        - '{"m":"a"}'
        - '{"m":""}'
        - '{"m":1e6}'
        - '{"m":true}'
        - '{"m":null}'
        - '{"m":{"b":1}}'
        - '{}'
        - plain
  - name: truncate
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
        stage.logfmt { regex = "." }
        stage.truncate {
          rule {
            limit = "6B"
            suffix = ".."
            source_type = "label"
            sources = ["pod"]
          }
          rule { limit = "20B" }
          rule {
            limit = "3B"
            source_type = "structured_metadata"
          }
          rule {
            limit = "9B"
            source_type = "extracted"
            sources = ["a", "missing"]
          }
        }
        stage.structured_metadata { values = {a = "", truncated = ""} }
      }
    with:
      LINES:
        - {line: a=0123456789abc and more text, labels: {job: testing, pod: '0123456'}, metadata: {m: abcdef}}
        - {line: a=1, labels: {job: t, pod: '01234'}}
        - {line: truncated=x a=0123456789, labels: {job: t}}
        - {line: a=1, labels: {job: t, pod: '0123'}}
  - name: truncate-inside-character
    with:
      STAGES: |
        stage.truncate {
          rule { limit = "2B" }
        }
      LINES:
        - aéb
  - name: luhn
    config: |
      loki.source.api "in" {
        http {
          listen_address = "${HOST}"
          listen_port    = 21001
        }
        use_incoming_timestamp = true
        forward_to             = [loki.process.default.receiver, loki.process.delimited.receiver, loki.process.short.receiver]
      }
      loki.process "default" {
        forward_to = [loki.write.out.receiver]
        stage.luhn { }
        stage.static_labels { values = {pipeline = "default"} }
      }
      loki.process "delimited" {
        forward_to = [loki.write.out.receiver]
        stage.luhn {
          delimiters = " -"
          replacement = "#"
        }
        stage.static_labels { values = {pipeline = "delimited"} }
      }
      loki.process "short" {
        forward_to = [loki.write.out.receiver]
        stage.luhn { min_length = 2 }
        stage.static_labels { values = {pipeline = "short"} }
      }
    with:
      LINES:
        - card 4111111111111111.
        - '4111111111111112'
        - '4111-1111-1111-1111 x'
        - '4111 1111 1111 1111'
        - a4111111111111111b4111111111111111
        - '4111111111111111 5'
        - '0000000000000'
        - '00000000004111111111111111'
        - '41111111111111111115'
        - '9999999999999999998'
        - '18 19 26'
        - '-4111111111111111-'
        - ''
  - name: luhn-adjacent-characters
    with:
      STAGES: |
        stage.luhn { delimiters = " -" }
      LINES:
        - '4111111111111111 - paid'
        - '4111111111111111٣'
  - name: luhn-arguments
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
        stage.json { expressions = {c = ""} }
        stage.luhn {
          source = "c"
          min_length = 12
          delimiters = "-"
          replacement = "#"
        }
      }
    with:
      LINES:
        - '{"c":"a 4111-1111-1111-1111 b 411111111117 c 26"}'
        - '{"c":"none"}'
        - '{"c":true}'
        - '{"c":12}'
        - '{"d":"4111111111111111"}'
  - name: luhn-number-source
    with:
      STAGES: |
        stage.json { expressions = {c = ""} }
        stage.luhn { source = "c" }
      LINES:
        - '{"c":4111111111111111,"d":1}'
  - name: regex
    config: |
      loki.source.api "in" {
        http {
          listen_address = "${HOST}"
          listen_port    = 21001
        }
        use_incoming_timestamp = true
        forward_to             = [loki.process.optional.receiver, loki.process.duplicate.receiver, loki.process.classes.receiver, loki.process.flags.receiver, loki.process.quoted.receiver, loki.process.digit.receiver]
      }
      loki.process "optional" {
        forward_to = [loki.write.out.receiver]
        stage.regex { expression = `^(?P<a>\w+)(?: (?P<b>\d+))?` }
        stage.structured_metadata { regex = "^([^j]|j[^o])" }
        stage.static_labels { values = {pipeline = "optional"} }
      }
      loki.process "duplicate" {
        forward_to = [loki.write.out.receiver]
        stage.regex { expression = `(?P<a>\d+)|(?P<a>[a-z]+)` }
        stage.structured_metadata { regex = "^([^j]|j[^o])" }
        stage.static_labels { values = {pipeline = "duplicate"} }
      }
      loki.process "classes" {
        forward_to = [loki.write.out.receiver]
        stage.regex { expression = `(?<a>\pL+)\b(?P<b>[[:space:]\d]*)` }
        stage.structured_metadata { regex = "^([^j]|j[^o])" }
        stage.static_labels { values = {pipeline = "classes"} }
      }
      loki.process "flags" {
        forward_to = [loki.write.out.receiver]
        stage.regex { expression = "(?ims)^(?P<a>É.*?)$" }
        stage.structured_metadata { regex = "^([^j]|j[^o])" }
        stage.static_labels { values = {pipeline = "flags"} }
      }
      loki.process "quoted" {
        forward_to = [loki.write.out.receiver]
        stage.regex { expression = `\Q[x]\E(?P<a>.{,2}|.{1,2})` }
        stage.structured_metadata { regex = "^([^j]|j[^o])" }
        stage.static_labels { values = {pipeline = "quoted"} }
      }
      loki.process "digit" {
        forward_to = [loki.write.out.receiver]
        stage.regex { expression = `(?P<1a>\S+)\s` }
        stage.structured_metadata { regex = "^([^j]|j[^o])" }
        stage.static_labels { values = {pipeline = "digit"} }
      }
    with:
      LINES:
        - abc 12
        - abc
        - '12'
        - été ٣ 4
        - "x\nÉa\nb"
        - '[x]yz'
        - "a\vb c"
        - ''
  - name: regex-arguments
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
        stage.logfmt { mapping = {m = ""} }
        stage.regex {
          source = "m"
          expression = `(?P<a>\w)-(?P<b>\w)`
          labels_from_groups = true
        }
        stage.structured_metadata { values = {b = ""} }
      }
    with:
      LINES:
        - x-y m=a-b
        - c-d
  - name: pattern
    config: |
      loki.source.api "in" {
        http {
          listen_address = "${HOST}"
          listen_port    = 21001
        }
        use_incoming_timestamp = true
        forward_to             = [loki.process.two.receiver, loki.process.prefix.receiver, loki.process.skip.receiver, loki.process.whole.receiver, loki.process.brackets.receiver]
      }
      loki.process "two" {
        forward_to = [loki.write.out.receiver]
        stage.pattern { pattern = "<a> <b>" }
        stage.template {
          source = "seen"
          template = "{{ .a }}|{{ .b }}"
        }
        stage.structured_metadata { regex = "^([^j]|j[^o])" }
        stage.static_labels { values = {pipeline = "two"} }
      }
      loki.process "prefix" {
        forward_to = [loki.write.out.receiver]
        stage.pattern { pattern = "[<a>] <_> <b>!" }
        stage.template {
          source = "seen"
          template = "{{ .a }}|{{ .b }}"
        }
        stage.structured_metadata { regex = "^([^j]|j[^o])" }
        stage.static_labels { values = {pipeline = "prefix"} }
      }
      loki.process "skip" {
        forward_to = [loki.write.out.receiver]
        stage.pattern { pattern = "<_>=<a>,<b>" }
        stage.template {
          source = "seen"
          template = "{{ .a }}|{{ .b }}"
        }
        stage.structured_metadata { regex = "^([^j]|j[^o])" }
        stage.static_labels { values = {pipeline = "skip"} }
      }
      loki.process "whole" {
        forward_to = [loki.write.out.receiver]
        stage.pattern { pattern = "<a>" }
        stage.template {
          source = "seen"
          template = "{{ .a }}|{{ .b }}"
        }
        stage.structured_metadata { regex = "^([^j]|j[^o])" }
        stage.static_labels { values = {pipeline = "whole"} }
      }
      loki.process "brackets" {
        forward_to = [loki.write.out.receiver]
        stage.pattern { pattern = "<<a>> <1> é<b>" }
        stage.template {
          source = "seen"
          template = "{{ .a }}|{{ .b }}"
        }
        stage.structured_metadata { regex = "^([^j]|j[^o])" }
        stage.static_labels { values = {pipeline = "brackets"} }
      }
    with:
      LINES:
        - x y z
        - x
        - 'x '
        - ' x'
        - ''
        - '['
        - '[a] b c! d'
        - '[a] b c'
        - '[a]'
        - x[a] b c!
        - k=v,w
        - k=
        - '<p> <1> éq'
  - name: pattern-arguments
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
        stage.logfmt { mapping = {m = ""} }
        stage.pattern {
          source = "m"
          pattern = "<a>-<b>"
          labels_from_groups = true
        }
        stage.structured_metadata { values = {b = ""} }
      }
    with:
      LINES:
        - x-y m=a-b
        - c-d
  - name: replace
    config: |
      loki.source.api "in" {
        http {
          listen_address = "${HOST}"
          listen_port    = 21001
        }
        use_incoming_timestamp = true
        forward_to             = [loki.process.all.receiver, loki.process.no_group.receiver, loki.process.named.receiver, loki.process.dollar.receiver, loki.process.empty.receiver, loki.process.adjacent.receiver, loki.process.nested.receiver, loki.process.data.receiver, loki.process.failing.receiver]
      }
      loki.process "all" {
        forward_to = [loki.write.out.receiver]
        stage.replace {
          expression = `(\d+)`
          replace = "#"
        }
        stage.structured_metadata { regex = "^([^j]|j[^o])" }
        stage.static_labels { values = {pipeline = "all"} }
      }
      loki.process "no_group" {
        forward_to = [loki.write.out.receiver]
        stage.replace {
          expression = `\d+`
          replace = "#"
        }
        stage.structured_metadata { regex = "^([^j]|j[^o])" }
        stage.static_labels { values = {pipeline = "no_group"} }
      }
      loki.process "named" {
        forward_to = [loki.write.out.receiver]
        stage.replace {
          expression = `(?P<k>[a-z]+)=(?P<v>\d+)?`
          replace = "<{{ .Value | ToUpper }}>"
        }
        stage.structured_metadata { regex = "^([^j]|j[^o])" }
        stage.static_labels { values = {pipeline = "named"} }
      }
      loki.process "dollar" {
        forward_to = [loki.write.out.receiver]
        stage.replace {
          expression = "(a)"
          replace = "$1"
        }
        stage.structured_metadata { regex = "^([^j]|j[^o])" }
        stage.static_labels { values = {pipeline = "dollar"} }
      }
      loki.process "empty" {
        forward_to = [loki.write.out.receiver]
        stage.replace {
          expression = "(x*)"
          replace = "-"
        }
        stage.structured_metadata { regex = "^([^j]|j[^o])" }
        stage.static_labels { values = {pipeline = "empty"} }
      }
      loki.process "adjacent" {
        forward_to = [loki.write.out.receiver]
        stage.replace {
          expression = `([a-z])(\d*)`
          replace = "_"
        }
        stage.structured_metadata { regex = "^([^j]|j[^o])" }
        stage.static_labels { values = {pipeline = "adjacent"} }
      }
      loki.process "nested" {
        forward_to = [loki.write.out.receiver]
        stage.replace {
          expression = `((a)=(\d))`
          replace = "[{{ .Value }}]"
        }
        stage.structured_metadata { regex = "^([^j]|j[^o])" }
        stage.static_labels { values = {pipeline = "nested"} }
      }
      loki.process "data" {
        forward_to = [loki.write.out.receiver]
        stage.replace {
          expression = "=(.)"
          replace = "{{ .job }}{{ .missing }}{{ .Entry }}"
        }
        stage.structured_metadata { regex = "^([^j]|j[^o])" }
        stage.static_labels { values = {pipeline = "data"} }
      }
      loki.process "failing" {
        forward_to = [loki.write.out.receiver]
        stage.replace {
          expression = `(\d)`
          replace = `{{ fail "x" }}`
        }
        stage.structured_metadata { regex = "^([^j]|j[^o])" }
        stage.static_labels { values = {pipeline = "failing"} }
      }
    with:
      LINES:
        - a=1 b=22
        - a=
        - é1x
        - ''
  - name: replace-empty-nested-group
    with:
      STAGES: |
        stage.replace {
          expression = `((\d+)(x?))`
          replace = "#"
        }
      LINES:
        - a 12 b
  - name: replace-missing-value
    with:
      STAGES: |
        stage.replace {
          expression = `password=(\S+)`
          replace = "***{{ .missing | ToLower }}"
        }
      LINES:
        - password=secret
  - name: replace-arguments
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
        stage.logfmt { mapping = {m = ""} }
        stage.replace {
          source = "m"
          expression = `(\d)`
          replace = "#"
        }
        stage.structured_metadata { regex = "^([^j]|j[^o])" }
      }
    with:
      LINES:
        - m=a1 n=2
        - '3'
differences:
  - summary: In `stage.replace`, a missing value that is passed to a template function counts as empty. In Alloy, the template fails and the text is unchanged.
    reason: The text is still redacted.
    cases: [replace-missing-value]
  - summary: '`stage.decolorize` removes colors with subparameters, window titles and links completely. Alloy removes only their first bytes.'
    reason: The remainder is not part of the message.
    cases: [decolorize-long-sequences]
  - summary: '`stage.truncate` cuts at a character boundary. Alloy can cut inside a character.'
    reason: The result is valid UTF-8.
    cases: [truncate-inside-character]
  - summary: '`stage.luhn` also redacts a JSON number and a number next to a non-ASCII digit, and keeps all delimiters after a number. Alloy leaves those
      numbers and keeps one delimiter.'
    reason: No card number remains, and the surrounding text is unchanged.
    cases: [luhn-adjacent-characters, luhn-number-source]
  - summary: '`stage.replace` inserts one replacement for a group that ends with an empty nested group. Alloy inserts two.'
    reason: The nested group is part of text that has already been replaced.
    cases: [replace-empty-nested-group]

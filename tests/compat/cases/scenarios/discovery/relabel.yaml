# Each target becomes an `up` series of a scrape of the mock server, with `__name` labels renamed to `sd_name`.
defaults:
  with:
    EXPOSE: |
      declare "expose" {
        argument "targets" { }
        discovery.relabel "expose" {
          targets = argument.targets.value
          rule {
            action = "labelmap"
            regex = "__(.+)"
            replacement = "sd_$1"
          }
          rule {
            action = "labeldrop"
            regex = "__.+"
          }
          rule {
            target_label = "__address__"
            replacement = "${SERVER}"
          }
        }
        prometheus.scrape "s" {
          targets = discovery.relabel.expose.output
          scrape_interval = "1s"
          scrape_timeout = "950ms"
          metric_name_validation_scheme = "utf8"
          forward_to = [prometheus.relabel.up.receiver]
        }
        prometheus.relabel "up" {
          forward_to = [prometheus.remote_write.w.receiver]
          rule {
            source_labels = ["__name__"]
            regex = "up"
            action = "keep"
          }
        }
        prometheus.remote_write "w" {
          endpoint {
            url = "http://${SINK}/api/v1/write"
            queue_config { batch_send_deadline = "100ms" }
          }
        }
      }
  quiet: 6
cases:
  - name: actions
    config: |-
      discovery.relabel "input" {
        targets = [
          {"n" = "0", "a" = "foo", "b" = "foo"},
          {"n" = "1", "a" = "bar", "b" = "x", "k8s_a" = "mapped", "k8s_app" = "web"},
          {"n" = "2", "a" = "FOObar"},
          {"n" = "3", "b" = "only"},
          {"n" = "4"},
          {"n" = "5", "a" = "line\nbreak", "b" = "1"},
          {"n" = "6", "a" = "Straße İǅΣ", "b" = "ŉ"},
          {"n" = "7", "a" = "a.b-c", "b" = "with space"},
          {"n" = "8", "a" = "٣4"},
          {"n" = "9", "a" = "é"},
        ]
      }
      discovery.relabel "replace" {
        targets = discovery.relabel.input.output
        rule {
          source_labels = ["a", "missing", "b"]
          target_label = "joined"
        }
        rule {
          source_labels = ["a", "b"]
          separator = ""
          regex = "(?P<first>.)(.*)"
          replacement = "${first}|$2|$2x|${2}x|$$|$9|$|${|$first"
          target_label = "groups"
        }
        rule {
          target_label = "constant"
          replacement = "é"
        }
        rule {
          source_labels = ["missing"]
          target_label = "b"
        }
      }
      expose "replace" { targets = discovery.relabel.replace.output }
      discovery.relabel "target" {
        targets = discovery.relabel.input.output
        rule {
          source_labels = ["a"]
          target_label = "from_$1"
          replacement = "x"
        }
        rule {
          source_labels = ["b"]
          regex = "(.*)"
          target_label = "${1}"
          replacement = "y"
        }
      }
      expose "target" { targets = discovery.relabel.target.output }
      discovery.relabel "keep" {
        targets = discovery.relabel.input.output
        rule {
          source_labels = ["a"]
          regex = "foo|bar"
          action = "keep"
        }
      }
      expose "keep" { targets = discovery.relabel.keep.output }
      discovery.relabel "drop" {
        targets = discovery.relabel.input.output
        rule {
          source_labels = ["a"]
          regex = "(?i)foo.*"
          action = "drop"
        }
      }
      expose "drop" { targets = discovery.relabel.drop.output }
      discovery.relabel "keep_empty" {
        targets = discovery.relabel.input.output
        rule {
          source_labels = ["a"]
          regex = ""
          action = "keep"
        }
      }
      expose "keep_empty" { targets = discovery.relabel.keep_empty.output }
      discovery.relabel "keepequal" {
        targets = discovery.relabel.input.output
        rule {
          source_labels = ["a"]
          target_label = "b"
          action = "keepequal"
        }
      }
      expose "keepequal" { targets = discovery.relabel.keepequal.output }
      discovery.relabel "dropequal" {
        targets = discovery.relabel.input.output
        rule {
          source_labels = ["a"]
          target_label = "b"
          action = "dropequal"
        }
      }
      expose "dropequal" { targets = discovery.relabel.dropequal.output }
      discovery.relabel "hashmod" {
        targets = discovery.relabel.input.output
        rule {
          source_labels = ["a", "b"]
          modulus = 1000003
          target_label = "shard"
          action = "hashmod"
        }
        rule {
          modulus = 7
          target_label = "none"
          action = "hashmod"
        }
      }
      expose "hashmod" { targets = discovery.relabel.hashmod.output }
      discovery.relabel "case" {
        targets = discovery.relabel.input.output
        rule {
          source_labels = ["a"]
          target_label = "lower"
          action = "lowercase"
        }
        rule {
          source_labels = ["a", "b"]
          target_label = "upper"
          action = "uppercase"
        }
      }
      expose "case" { targets = discovery.relabel.case.output }
      discovery.relabel "labelmap" {
        targets = discovery.relabel.input.output
        rule {
          regex = "k8s_(.*)"
          action = "labelmap"
        }
        rule {
          regex = "(a|b)"
          replacement = "copy_$1"
          action = "labelmap"
        }
      }
      expose "labelmap" { targets = discovery.relabel.labelmap.output }
      discovery.relabel "labeldrop" {
        targets = discovery.relabel.input.output
        rule {
          regex = "k8s_.*|b"
          action = "labeldrop"
        }
      }
      expose "labeldrop" { targets = discovery.relabel.labeldrop.output }
      discovery.relabel "labelkeep" {
        targets = discovery.relabel.input.output
        rule {
          regex = "__name__|n|a"
          action = "labelkeep"
        }
      }
      expose "labelkeep" { targets = discovery.relabel.labelkeep.output }
      discovery.relabel "syntax" {
        targets = discovery.relabel.input.output
        rule {
          source_labels = ["a"]
          regex = "(\\w+)"
          target_label = "m0"
          replacement = "<$1>"
        }
        rule {
          source_labels = ["a"]
          regex = "(\\d+).*"
          target_label = "m1"
          replacement = "<$1>"
        }
        rule {
          source_labels = ["a"]
          regex = "(\\pL+)"
          target_label = "m2"
          replacement = "<$1>"
        }
        rule {
          source_labels = ["a"]
          regex = "([[:alpha:]]+).*"
          target_label = "m3"
          replacement = "<$1>"
        }
        rule {
          source_labels = ["a"]
          regex = "(.*)\\s.*"
          target_label = "m4"
          replacement = "<$1>"
        }
        rule {
          source_labels = ["a"]
          regex = "\\Qa.b\\E(.*)"
          target_label = "m5"
          replacement = "<$1>"
        }
        rule {
          source_labels = ["a"]
          regex = "(.*?)o*"
          target_label = "m6"
          replacement = "<$1>"
        }
        rule {
          source_labels = ["a"]
          regex = "^(f)oo$|(bar)"
          target_label = "m7"
          replacement = "<$1>"
        }
        rule {
          source_labels = ["a"]
          regex = "(.)\\b.*"
          target_label = "m8"
          replacement = "<$1>"
        }
        rule {
          source_labels = ["a"]
          regex = "(?U)(.+).*"
          target_label = "m9"
          replacement = "<$1>"
        }
        rule {
          source_labels = ["a"]
          regex = "([^a-z&&]+)"
          target_label = "m10"
          replacement = "<$1>"
        }
        rule {
          source_labels = ["a"]
          regex = "(.{2,3}){,2}"
          target_label = "m11"
          replacement = "<$1>"
        }
        rule {
          source_labels = ["a"]
          regex = "(\\x{df}|\\141).*"
          target_label = "m12"
          replacement = "<$1>"
        }
        rule {
          source_labels = ["a"]
          regex = "(?i)(straße|İ).*"
          target_label = "m13"
          replacement = "<$1>"
        }
        rule {
          source_labels = ["a"]
          regex = "(?m)(.*)$\\n.*"
          target_label = "m14"
          replacement = "<$1>"
        }
      }
      expose "syntax" { targets = discovery.relabel.syntax.output }
      discovery.relabel "empty" {
        targets = discovery.relabel.input.output
        rule {
          regex = "n"
          action = "labeldrop"
        }
      }
      expose "empty" { targets = discovery.relabel.empty.output }
      ${EXPOSE}
  - name: arguments
    vary: [discovery.relabel]
    quiet: 2
    files:
      0.log: "line\n"
      1.log: "line\n"
      2.log: "line\n"
      3.log: "line\n"
      4.log: "line\n"
    config: |
      discovery.relabel "r" {
        targets = [
          {"n" = "0", "a" = "foo", "b" = "foo", "__path__" = "${DIR}/0.log"},
          {"n" = "1", "a" = "bar", "b" = "x", "k8s_a" = "mapped", "k8s_app" = "web", "__path__" = "${DIR}/1.log"},
          {"n" = "2", "a" = "FOObar", "__path__" = "${DIR}/2.log"},
          {"n" = "3", "b" = "only", "__path__" = "${DIR}/3.log"},
          {"n" = "4", "__path__" = "${DIR}/4.log"},
        ]
        rule {
          source_labels = ["a", "b"]
          separator = "-"
          regex = "(f.*)-(.*)"
          modulus = 5
          target_label = "b"
          replacement = "$2$1"
        }
      }
      loki.source.file "f" {
        targets = discovery.relabel.r.output
        forward_to = [loki.write.out.receiver]
      }

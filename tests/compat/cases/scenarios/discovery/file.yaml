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
  - name: formats
    config: |-
      discovery.file "all" {
        files = ["${DIR}/sd/*.*"]
      }
      expose "all" { targets = discovery.file.all.targets }
      discovery.file "patterns" {
        files = ["${DIR}/sd/[b-c].y?l", "sub/f.json", "${DIR}/missing/*.json", "${DIR}/sd/./d.JSON"]
      }
      expose "patterns" { targets = discovery.file.patterns.targets }
      ${EXPOSE}
    files:
      sd/a.json:
        json:
          - targets: ['a:1', b]
            labels: {env: prod, __meta_x: '1', __metrics_path__: /p, empty: '', job: own}
          - targets: ['c:1']
          - targets: []
            labels: {x: '1'}
          - labels: {x: '2'}
          - targets: ['d:1']
            labels: {__address__: group, instance: é}
          - targets: ['e:1']
            labels: null
          - targets: ['']
            labels: {'no': address}
      sd/b.yaml: |
        - targets: [y:1, 8080, true]
          labels: &l {number: 1.50, flag: yes, none: ~, octal: 010, date: 2020-01-01}
        - targets: ["z:1"]
          labels:
            <<: *l
            other: no
      sd/c.yml: '[{targets: ["yml:1"]}]'
      sd/d.JSON: '[{"targets": ["upper:1"]}]'
      sd/.hidden.json: '[{"targets": ["hidden:1"]}]'
      sub/f.json: '[{"targets": ["nested:1"]}]'
  - name: unusual-files
    config: |-
      discovery.file "all" {
        files = ["${DIR}/sd/*.*"]
      }
      expose "all" { targets = discovery.file.all.targets }
      ${EXPOSE}
    files:
      sd/empty.json: ''
      sd/empty.yaml: ''
      sd/null.json: 'null'
      sd/null_group.json: '[null, {"targets": ["a"]}]'
      sd/object.json: '{"targets": ["a"]}'
      sd/unknown.json: '[{"targets": ["a"], "x": 1}]'
      sd/unknown.yaml: '- {targets: [a], x: 1}'
      sd/number.json: '[{"targets": ["a"], "labels": {"x": 1}}]'
      sd/null_value.json: '[{"targets": ["a", null], "labels": {"x": null}}]'
      sd/case.json: '[{"Targets": ["a"], "LABELS": {"x": "1"}}]'
      sd/duplicate.json: '[{"targets": ["a"], "labels": {"x": "1", "x": "2"}}]'
      sd/duplicate.yaml: '- {targets: [a], labels: {x: a, x: b}}'
      sd/trailing.json: '[{"targets": ["a"]}] x'
      sd/documents.yaml: |
        - targets: [a]
        ---
        - targets: [b]
      sd/empty_name.json: '[{"targets": ["a"], "labels": {"": "1"}}]'
      sd/yaml.json: '- targets: [a]'
      sd/valid.json: '[{"targets": ["a"]}]'
  - name: any-file-name
    config: |-
      discovery.file "all" {
        files = ["${DIR}/sd/*"]
      }
      expose "all" { targets = discovery.file.all.targets }
      ${EXPOSE}
    files: {sd/a.json: '[{"targets": ["a"]}]'}

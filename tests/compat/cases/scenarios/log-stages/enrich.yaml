defaults:
  send:
    - logs: '${LINES}'
cases:
  - name: arguments
    vary: [loki.enrich]
    config: |
      loki.source.api "in" {
        http {
          listen_address = "${HOST}"
          listen_port    = 21001
        }
        use_incoming_timestamp = true
        forward_to             = [loki.enrich.c.receiver]
      }
      loki.enrich "c" {
        targets = [{name = "a", env = "first"}, {name = "a", env = "prod", team = "x", __meta_y = "z"}, {name = "b", team = "y"}, {name = "", team = "none"}]
        target_match_label = "name"
        logs_match_label = "ip"
        labels_to_copy = ["env", "team", "none"]
        forward_to = [loki.write.out.receiver]
      }
    with:
      LINES:
        - {line: line 0, labels: {job: t, ip: a, env: old}}
        - {line: line 1, labels: {job: t, ip: b, env: old}}
        - {line: line 2, labels: {job: t, ip: c}}
        - {line: line 3, labels: {job: t, name: a}}
        - {line: line 4, labels: {job: t}}

defaults:
  with: {FULL: "false"}
  config: |
    loki.relabel "rules" {
      forward_to = []
      rule {
        action = "labelmap"
        regex  = "__gcp_(.+)"
      }
    }
    loki.source.gcplog "in" {
      push {
        http {
          listen_address = "${HOST}"
          listen_port    = 21001
        }
        labels                 = {job = "gcp"}
        use_incoming_timestamp = true
        use_full_line          = ${FULL}
      }
      relabel_rules = loki.relabel.rules.rules
      forward_to    = [loki.write.out.receiver]
    }
cases:
  - name: entries
    send:
      - {http: {path: /gcp/api/v1/push, body: '{"subscription": "projects/p/subscriptions/s", "message": {"messageId": "7", "data": "eyJsb2dOYW1lIjogImwiLCAic2V2ZXJpdHkiOiAiSU5GTyIsICJ0aW1lc3RhbXAiOiAiMjAyMy0wMS0wMlQwMzowNDowNS42NzhaIiwgInRleHRQYXlsb2FkIjogInRleHQiLCAicmVzb3VyY2UiOiB7InR5cGUiOiAidm0iLCAibGFiZWxzIjogeyJ6b25lTmFtZSI6ICJ6In19LCAibGFiZWxzIjogeyJrOHMtcG9kL2FwcC5OYW1lIjogImEifX0=", "attributes": {"logging.googleapis.com/timestamp": "t"}}}'}}
      - {http: {path: /gcp/api/v1/push, body: '{"subscription": "projects/p/subscriptions/s", "message": {"messageId": "7", "data": "eyJyZWNlaXZlVGltZXN0YW1wIjogIjIwMjMtMDEtMDJUMDM6MDQ6MDUuNjc4WiIsICJqc29uUGF5bG9hZCI6IHsiYSI6IDF9fQ=="}}'}, headers: {X-Scope-OrgID: one}}
      - {http: {path: /gcp/api/v1/push, body: '{"subscription": "projects/p/subscriptions/s", "message": {"messageId": "7", "data": "eyJ0aW1lc3RhbXAiOiAiMjAyMy0wMS0wMlQwMzowNDowNS42NzhaIiwgInRleHRQYXlsb2FkIjogIiAiLCAibGFiZWxzIjogbnVsbH0="}}'}}
  - name: full-line
    with: {FULL: "true"}
    send:
      - {http: {path: /gcp/api/v1/push, body: '{"subscription": "projects/p/subscriptions/s", "message": {"messageId": "7", "data": "eyJ0aW1lc3RhbXAiOiAiMjAyMy0wMS0wMlQwMzowNDowNS42NzhaIiwgInRleHRQYXlsb2FkIjogInRleHQifQ=="}}'}}
  - name: malformed
    send:
      - http: {path: /gcp/api/v1/push, body: 'text'}
      - {http: {path: /gcp/api/v1/push, body: '{"subscription": "projects/p/subscriptions/s", "message": {"messageId": "7", "data": "dGV4dA=="}}'}}
      - {http: {path: /gcp/api/v1/push, body: '{"subscription": "projects/p/subscriptions/s", "message": {"messageId": "7", "data": "eyJ0ZXh0UGF5bG9hZCI6ICJubyB0aW1lc3RhbXAifQ=="}}'}}
      - {http: {path: /gcp/api/v1/push, body: '{"subscription": "projects/p/subscriptions/s", "message": {"messageId": "", "data": "eyJ0aW1lc3RhbXAiOiAiMjAyMy0wMS0wMlQwMzowNDowNS42NzhaIn0="}}'}}
      - {http: {path: /gcp/api/v1/push, body: '{"subscription": "projects/p/subscriptions/s", "message": {"messageId": "7", "data": "!"}}'}}
      - {http: {path: /gcp/api/v1/push, body: '{"subscription": "projects/p/subscriptions/s", "message": {"messageId": "", "data": "eyJ0aW1lc3RhbXAiOiAiMjAyMy0wMS0wMlQwMzowNDowNS42NzhaIiwgInRleHRQYXlsb2FkIjogImxlZ2FjeSBJRCJ9", "message_id": "8"}}'}}

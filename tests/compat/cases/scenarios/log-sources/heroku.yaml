defaults:
  config: |
    loki.source.heroku "in" {
      http {
        listen_address = "${HOST}"
        listen_port    = 21001
      }
      labels                 = {job = "drain", app = "static"}
      use_incoming_timestamp = true
      relabel_rules          = loki.relabel.rules.rules
      forward_to             = [loki.write.out.receiver]
    }
    loki.relabel "rules" {
      forward_to = []
      rule {
        action = "labelmap"
        regex  = "__heroku_drain_(.+)"
      }
    }
cases:
  - name: labels-and-tenant
    send:
      - http:
          path: /heroku/api/v1/drain?env=a&env=b%20c&empty=
          body: "59 <40>1 2021-11-30T06:45:29+00:00 host app web.3 - [a] first\n61 <158>1 2021-11-30T06:45:30.123456Z host heroku router - at=ok"
      - http: {path: /heroku/api/v1/drain, body: '42 <40>1 2021-11-30T06:45:31Z h a p id tenant'}
        headers: {X-Scope-OrgID: team}
  - name: malformed-requests
    send:
      - http: {path: /heroku/api/v1/drain, body: '38 <40>1 2021-11-30T06:45:31Z h a p - one99 <40>1 short'}
      - http: {path: /heroku/api/v1/drain, body: '20 <40>1 - h a p - time'}
      - http: {path: /heroku/api/v1/drain, body: ''}
      - http: {method: GET, path: /heroku/api/v1/drain}
      - http: {method: GET, path: /healthy}
      - http: {path: /heroku/api/v1/drain, body: '40 <40>1 2021-11-30T06:45:32Z h a p - valid'}
differences:
  - summary: '`loki.source.heroku` forwards the other messages of a request in which one is malformed, and responds with 400. Alloy rejects them all.'
    reason: A retry would fail again, so the valid messages would be lost.
    cases: [malformed-requests]

cases:
  - name: tenants-and-labels
    config: |
      loki.source.api "in" {
        http {
          listen_address = "${HOST}"
          listen_port    = 21001
        }
        forward_to = [loki.process.tenant.receiver]
        use_incoming_timestamp = true
      }
      loki.process "tenant" {
        forward_to = [loki.write.w.receiver]
        stage.tenant { label = "team" }
      }
      loki.write "w" {
        external_labels = {env = "prod", empty = "", __hidden = "x"}
        endpoint {
          url = "http://${SINK}/loki/api/v1/push"
          batch_wait = "50ms"
        }
        endpoint {
          url = "http://${SINK}/loki/api/v1/push"
          batch_wait = "50ms"
          tenant_id = "default"
        }
      }
    send:
      - logs:
          - plain
          - line: tenant
            labels: {job: a, team: red}
          - line: own label
            labels: {env: dev}
            metadata:
              t: '1'
  - name: external-tenant
    config: |
      loki.source.api "in" {
        http {
          listen_address = "${HOST}"
          listen_port    = 21001
        }
        forward_to = [loki.process.tenant.receiver]
        use_incoming_timestamp = true
      }
      loki.process "tenant" {
        forward_to = [loki.write.w.receiver]
        stage.tenant { label = "team" }
      }
      loki.write "w" {
        external_labels = {__tenant_id__ = "external"}
        endpoint {
          url = "http://${SINK}/loki/api/v1/push"
          batch_wait = "50ms"
          tenant_id = "default"
        }
      }
    send:
      - logs:
          - plain
          - line: tenant
            labels: {job: a, team: red}
          - line: own label
            labels: {env: dev}
            metadata:
              t: '1'
  - name: headers
    config: |
      loki.source.api "in" {
        http {
          listen_address = "${HOST}"
          listen_port    = 21001
        }
        forward_to = [loki.process.tenant.receiver]
        use_incoming_timestamp = true
      }
      loki.process "tenant" {
        forward_to = [loki.write.w.receiver]
        stage.tenant { label = "team" }
      }
      loki.write "w" {
        endpoint {
          url = "http://${SERVER}/push?headers"
          batch_wait = "50ms"
          headers = {"X-Extra" = "1", "X-Scope-OrgID" = "header", "Content-Type" = "text/plain"}
        }
        endpoint {
          url = "http://${SERVER}/push?both"
          batch_wait = "50ms"
          tenant_id = "argument"
          headers = {"X-Scope-OrgID" = "header"}
        }
        endpoint {
          url = "http://${SERVER}/push?basic"
          batch_wait = "50ms"
          basic_auth {
            username = "user"
            password = "pass"
          }
        }
        endpoint {
          url = "http://${SERVER}/push?bearer"
          batch_wait = "50ms"
          bearer_token = "token"
        }
        endpoint {
          url = "http://${SERVER}/push?file"
          batch_wait = "50ms"
          bearer_token_file = "${DIR}/token"
        }
        endpoint {
          url = "http://${SERVER}/push?custom"
          batch_wait = "50ms"
          authorization {
            type = "Custom"
            credentials = "c"
          }
        }
        endpoint {
          url = "http://u:p%40@${SERVER}/push?userinfo"
          batch_wait = "50ms"
        }
        endpoint {
          url = "http://${SINK}/loki/api/v1/push"
          batch_wait = "50ms"
        }
      }
    files:
      token: " from-file\n"
    serve:
      - path: /push
        status: 204
        record: [content-type, content-encoding, x-scope-orgid, authorization, x-extra]
    send:
      - logs:
          - plain
          - line: tenant
            labels: {job: a, team: red}
          - line: own label
            labels: {env: dev}
            metadata:
              t: '1'
  - name: responses
    config: |
      loki.source.api "in" {
        http {
          listen_address = "${HOST}"
          listen_port    = 21001
        }
        forward_to = [loki.process.tenant.receiver]
        use_incoming_timestamp = true
      }
      loki.process "tenant" {
        forward_to = [loki.write.w.receiver]
        stage.tenant { label = "team" }
      }
      loki.write "w" {
        endpoint {
          url = "http://${SERVER}/200"
          batch_wait = "50ms"
          tenant_id = "after-200"
          min_backoff_period = "20ms"
        }
        endpoint {
          url = "http://${SERVER}/202"
          batch_wait = "50ms"
          tenant_id = "after-202"
          min_backoff_period = "20ms"
        }
        endpoint {
          url = "http://${SERVER}/400"
          batch_wait = "50ms"
          tenant_id = "after-400"
          min_backoff_period = "20ms"
        }
        endpoint {
          url = "http://${SERVER}/422"
          batch_wait = "50ms"
          tenant_id = "after-422"
          min_backoff_period = "20ms"
        }
        endpoint {
          url = "http://${SERVER}/429"
          batch_wait = "50ms"
          tenant_id = "after-429"
          min_backoff_period = "20ms"
        }
        endpoint {
          url = "http://${SERVER}/500"
          batch_wait = "50ms"
          tenant_id = "after-500"
          min_backoff_period = "20ms"
        }
        endpoint {
          url = "http://${SERVER}/502"
          batch_wait = "50ms"
          tenant_id = "after-502"
          min_backoff_period = "20ms"
        }
        endpoint {
          url = "http://${SERVER}/503"
          batch_wait = "50ms"
          tenant_id = "after-503"
          min_backoff_period = "20ms"
        }
        endpoint {
          url = "http://${SINK}/loki/api/v1/push"
          batch_wait = "50ms"
        }
      }
    serve:
      - path: /200
        times: 1
        status: 200
        record: [content-type]
      - path: /200
        status: 307
        headers: {location: 'http://${SINK}/loki/api/v1/push'}
      - path: /202
        times: 1
        status: 202
        record: [content-type]
      - path: /202
        status: 307
        headers: {location: 'http://${SINK}/loki/api/v1/push'}
      - path: /400
        times: 1
        status: 400
        record: [content-type]
      - path: /400
        status: 307
        headers: {location: 'http://${SINK}/loki/api/v1/push'}
      - path: /422
        times: 1
        status: 422
        record: [content-type]
      - path: /422
        status: 307
        headers: {location: 'http://${SINK}/loki/api/v1/push'}
      - path: /429
        times: 1
        status: 429
        record: [content-type]
      - path: /429
        status: 307
        headers: {location: 'http://${SINK}/loki/api/v1/push'}
      - path: /500
        times: 1
        status: 500
        record: [content-type]
      - path: /500
        status: 307
        headers: {location: 'http://${SINK}/loki/api/v1/push'}
      - path: /502
        times: 1
        status: 502
        record: [content-type]
      - path: /502
        status: 307
        headers: {location: 'http://${SINK}/loki/api/v1/push'}
      - path: /503
        times: 1
        status: 503
        record: [content-type]
      - path: /503
        status: 307
        headers: {location: 'http://${SINK}/loki/api/v1/push'}
    send:
      - logs: [text]
      - {sleep: 1}
  - name: responses-without-429-retry
    config: |
      loki.source.api "in" {
        http {
          listen_address = "${HOST}"
          listen_port    = 21001
        }
        forward_to = [loki.process.tenant.receiver]
        use_incoming_timestamp = true
      }
      loki.process "tenant" {
        forward_to = [loki.write.w.receiver]
        stage.tenant { label = "team" }
      }
      loki.write "w" {
        endpoint {
          url = "http://${SERVER}/429"
          batch_wait = "50ms"
          tenant_id = "after-429"
          min_backoff_period = "20ms"
          retry_on_http_429 = false
        }
        endpoint {
          url = "http://${SERVER}/500"
          batch_wait = "50ms"
          tenant_id = "after-500"
          min_backoff_period = "20ms"
          retry_on_http_429 = false
        }
        endpoint {
          url = "http://${SINK}/loki/api/v1/push"
          batch_wait = "50ms"
        }
      }
    serve:
      - path: /429
        times: 1
        status: 429
        record: [content-type]
      - path: /429
        status: 307
        headers: {location: 'http://${SINK}/loki/api/v1/push'}
      - path: /500
        times: 1
        status: 500
        record: [content-type]
      - path: /500
        status: 307
        headers: {location: 'http://${SINK}/loki/api/v1/push'}
    send:
      - logs: [text]
      - {sleep: 1}
  - name: client-errors
    config: |
      loki.source.api "in" {
        http {
          listen_address = "${HOST}"
          listen_port    = 21001
        }
        forward_to = [loki.process.tenant.receiver]
        use_incoming_timestamp = true
      }
      loki.process "tenant" {
        forward_to = [loki.write.w.receiver]
        stage.tenant { label = "team" }
      }
      loki.write "w" {
        endpoint {
          url = "http://${SERVER}/401"
          batch_wait = "50ms"
          tenant_id = "after-401"
          min_backoff_period = "20ms"
        }
        endpoint {
          url = "http://${SERVER}/403"
          batch_wait = "50ms"
          tenant_id = "after-403"
          min_backoff_period = "20ms"
        }
        endpoint {
          url = "http://${SERVER}/404"
          batch_wait = "50ms"
          tenant_id = "after-404"
          min_backoff_period = "20ms"
        }
        endpoint {
          url = "http://${SERVER}/408"
          batch_wait = "50ms"
          tenant_id = "after-408"
          min_backoff_period = "20ms"
        }
        endpoint {
          url = "http://${SINK}/loki/api/v1/push"
          batch_wait = "50ms"
        }
      }
    serve:
      - path: /401
        times: 1
        status: 401
        record: [content-type]
      - path: /401
        status: 307
        headers: {location: 'http://${SINK}/loki/api/v1/push'}
      - path: /403
        times: 1
        status: 403
        record: [content-type]
      - path: /403
        status: 307
        headers: {location: 'http://${SINK}/loki/api/v1/push'}
      - path: /404
        times: 1
        status: 404
        record: [content-type]
      - path: /404
        status: 307
        headers: {location: 'http://${SINK}/loki/api/v1/push'}
      - path: /408
        times: 1
        status: 408
        record: [content-type]
      - path: /408
        status: 307
        headers: {location: 'http://${SINK}/loki/api/v1/push'}
    send:
      - logs: [text]
      - {sleep: 1}
  - name: retry-limit
    config: |
      loki.source.api "in" {
        http {
          listen_address = "${HOST}"
          listen_port    = 21001
        }
        forward_to = [loki.process.tenant.receiver]
        use_incoming_timestamp = true
      }
      loki.process "tenant" {
        forward_to = [loki.write.w.receiver]
        stage.tenant { label = "team" }
      }
      loki.write "w" {
        endpoint {
          url = "http://${SERVER}/1"
          batch_wait = "50ms"
          tenant_id = "limit-1"
          min_backoff_period = "20ms"
          max_backoff_retries = 1
        }
        endpoint {
          url = "http://${SERVER}/2"
          batch_wait = "50ms"
          tenant_id = "limit-2"
          min_backoff_period = "20ms"
          max_backoff_retries = 2
        }
        endpoint {
          url = "http://${SERVER}/3"
          batch_wait = "50ms"
          tenant_id = "limit-3"
          min_backoff_period = "20ms"
          max_backoff_retries = 3
        }
        endpoint {
          url = "http://${SINK}/loki/api/v1/push"
          batch_wait = "50ms"
        }
      }
    serve:
      - {path: /1, times: 2, status: 500}
      - path: /1
        status: 307
        headers: {location: 'http://${SINK}/loki/api/v1/push'}
      - {path: /2, times: 2, status: 500}
      - path: /2
        status: 307
        headers: {location: 'http://${SINK}/loki/api/v1/push'}
      - {path: /3, times: 2, status: 500}
      - path: /3
        status: 307
        headers: {location: 'http://${SINK}/loki/api/v1/push'}
    send:
      - logs: [text]
      - {sleep: 1}
  - name: max-streams
    config: |
      loki.source.api "in" {
        http {
          listen_address = "${HOST}"
          listen_port    = 21001
        }
        forward_to = [loki.process.tenant.receiver]
        use_incoming_timestamp = true
      }
      loki.process "tenant" {
        forward_to = [loki.write.w.receiver]
        stage.tenant { label = "team" }
      }
      loki.write "w" {
        max_streams = 1
        endpoint {
          url = "http://${SINK}/loki/api/v1/push"
          batch_wait = "500ms"
        }
      }
    send:
      - logs:
          - line: a
            labels: {job: a}
          - line: b
            labels: {job: b}
          - line: c
            labels: {job: c}
      - {sleep: 2.5}
  - name: arguments
    vary: [loki.write]
    config: |
      loki.source.api "in" {
        http {
          listen_address = "${HOST}"
          listen_port    = 21001
        }
        forward_to = [loki.process.tenant.receiver]
        use_incoming_timestamp = true
      }
      loki.process "tenant" {
        forward_to = [loki.write.w.receiver]
        stage.tenant { label = "team" }
      }
      loki.write "w" {
        external_labels = {env = "prod"}
        endpoint {
          url = "http://${SINK}/loki/api/v1/push"
          batch_wait = "50ms"
          queue_config { }
        }
      }
    send:
      - logs:
          - plain
          - line: tenant
            labels: {job: a, team: red}
          - line: own label
            labels: {env: dev}
            metadata:
              t: '1'
differences:
  - summary: '`loki.write` retries after the statuses 401, 403, 404 and 408. Alloy drops the lines.'
    reason: Expired credentials, a misrouted request or a timeout do not make the lines invalid.
    cases: [client-errors]
  - summary: '`loki.write` starts another request when one reaches `max_streams`. Alloy drops the lines of further streams.'
    reason: The limit holds and no lines are lost.
    cases: [max-streams]
  - summary: "A zero `remote_timeout` in `loki.write` is an error at load time. Alloy loads it, and every request times out."
    reason: "The error names the argument at load time. Alloy starts, but loses the data."
    cases: ['arguments \[.* > remote_timeout = "0s"\]']

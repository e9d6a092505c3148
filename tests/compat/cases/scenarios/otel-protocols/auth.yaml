defaults:
  with: {RECEIVER: '', RECEIVER_YAML: '', CLIENT: '', CLIENT_YAML: '', TARGET: '${SINK}'}
  config: |
    otelcol.auth.${COMPONENT} "a" {
      ${ARGUMENTS}
    }
    otelcol.receiver.otlp "in" {
      http {
        endpoint = "${IN}"
        ${RECEIVER}
      }
      output { traces = [otelcol.exporter.otlphttp.next.input] }
    }
    otelcol.exporter.otlphttp "next" {
      client {
        endpoint = "http://${TARGET}"
        ${CLIENT}
      }
    }
  otelcol: |
    extensions:
      ${EXTENSION}: ${SETTINGS}
    receivers:
      otlp: {protocols: {http: {endpoint: "${IN}"${RECEIVER_YAML}}}}
    exporters:
      otlp_http: {endpoint: "http://${TARGET}"${CLIENT_YAML}}
    service:
      telemetry: {metrics: {level: none}}
      extensions: [${EXTENSION}]
      pipelines: {traces: {receivers: [otlp], exporters: [otlp_http]}}
  serve:
    - {path: /v1/traces, record: [authorization, x-token]}
  send:
    - otlp: {resourceSpans: [{scopeSpans: [{spans: [{name: a}]}]}]}
cases:
  - name: basic-server
    with:
      COMPONENT: basic
      EXTENSION: basicauth
      ARGUMENTS: |
        htpasswd { inline = "a:o:ne\nb:{SHA}rXguzax3D8brmmLkT5CHP7l/sms=" }
      SETTINGS: '{htpasswd: {inline: "a:o:ne\nb:{SHA}rXguzax3D8brmmLkT5CHP7l/sms="}}'
      RECEIVER: auth = otelcol.auth.basic.a.handler
      RECEIVER_YAML: ', auth: {authenticator: basicauth}'
    send:
      - otlp: {resourceSpans: [{scopeSpans: [{spans: [{name: s1}]}]}]}
      - otlp: {resourceSpans: [{scopeSpans: [{spans: [{name: s2}]}]}]}
        headers: {authorization: 'Basic YTpvOm5l'}
      - otlp: {resourceSpans: [{scopeSpans: [{spans: [{name: s3}]}]}]}
        headers: {authorization: 'basic Yjp0d28='}
      - otlp: {resourceSpans: [{scopeSpans: [{spans: [{name: s4}]}]}]}
        headers: {authorization: 'Basic YTp3cm9uZw=='}
      - otlp: {resourceSpans: [{scopeSpans: [{spans: [{name: s5}]}]}]}
        headers: {authorization: 'Basic Yzp0d28='}
      - otlp: {resourceSpans: [{scopeSpans: [{spans: [{name: s6}]}]}]}
        headers: {authorization: 'Basic YQ=='}
      - otlp: {resourceSpans: [{scopeSpans: [{spans: [{name: s7}]}]}]}
        headers: {authorization: 'Basic !'}
      - otlp: {resourceSpans: [{scopeSpans: [{spans: [{name: s8}]}]}]}
        headers: {authorization: 'Bearer Yjp0d28='}
      - otlp: {resourceSpans: [{scopeSpans: [{spans: [{name: s9}]}]}]}
        headers: {authorization: 'Basic  Yjp0d28='}
      - otlp: {resourceSpans: [{scopeSpans: [{spans: [{name: s10}]}]}]}
        headers: {authorization: 'Basic Yjp0d28'}
      - otlp: {resourceSpans: [{scopeSpans: [{spans: [{name: s11}]}]}]}
        headers: {authorization: 'Basic Yjp7U0hBfXJYZ3V6YXgzRDhicm1tTGtUNUNIUDdsL3Ntcz0='}
      - otlp: {resourceSpans: [{scopeSpans: [{spans: [{name: s12}]}]}]}
        headers: {authorization: 'Basic Yjp0d28='}
  - name: basic-client
    with:
      COMPONENT: basic
      EXTENSION: basicauth
      ARGUMENTS: |
        client_auth {
          username = "é"
          password = "p:w d"
        }
      SETTINGS: '{client_auth: {username: "é", password: "p:w d"}}'
      CLIENT: auth = otelcol.auth.basic.a.handler
      CLIENT_YAML: ', auth: {authenticator: basicauth}'
      TARGET: ${SERVER}
  - name: bearer-server
    with:
      COMPONENT: bearer
      EXTENSION: bearertokenauth
      ARGUMENTS: |
        token = "abc"
      SETTINGS: '{token: abc}'
      RECEIVER: auth = otelcol.auth.bearer.a.handler
      RECEIVER_YAML: ', auth: {authenticator: bearertokenauth}'
    send:
      - otlp: {resourceSpans: [{scopeSpans: [{spans: [{name: s1}]}]}]}
      - otlp: {resourceSpans: [{scopeSpans: [{spans: [{name: s2}]}]}]}
        headers: {authorization: 'Bearer abc'}
      - otlp: {resourceSpans: [{scopeSpans: [{spans: [{name: s3}]}]}]}
        headers: {authorization: 'bearer abc'}
      - otlp: {resourceSpans: [{scopeSpans: [{spans: [{name: s4}]}]}]}
        headers: {authorization: 'Bearer ABC'}
      - otlp: {resourceSpans: [{scopeSpans: [{spans: [{name: s5}]}]}]}
        headers: {authorization: 'abc'}
      - otlp: {resourceSpans: [{scopeSpans: [{spans: [{name: s6}]}]}]}
        headers: {authorization: 'Bearer  abc'}
      - otlp: {resourceSpans: [{scopeSpans: [{spans: [{name: s7}]}]}]}
        headers: {authorization: 'Bearer abcd'}
      - otlp: {resourceSpans: [{scopeSpans: [{spans: [{name: s8}]}]}]}
        headers: {authorization: 'Bearer abc'}
  - name: bearer-server-header
    with:
      COMPONENT: bearer
      EXTENSION: bearertokenauth
      ARGUMENTS: |
        token  = "abc"
        scheme = ""
        header = "X-Token"
      SETTINGS: '{token: abc, scheme: "", header: X-Token}'
      RECEIVER: auth = otelcol.auth.bearer.a.handler
      RECEIVER_YAML: ', auth: {authenticator: bearertokenauth}'
    send:
      - otlp: {resourceSpans: [{scopeSpans: [{spans: [{name: s1}]}]}]}
        headers: {authorization: 'abc'}
      - otlp: {resourceSpans: [{scopeSpans: [{spans: [{name: s2}]}]}]}
        headers: {x-token: 'Bearer abc'}
      - otlp: {resourceSpans: [{scopeSpans: [{spans: [{name: s3}]}]}]}
        headers: {x-token: 'abc'}
  - name: bearer-client
    with:
      COMPONENT: bearer
      EXTENSION: bearertokenauth
      ARGUMENTS: |
        token = "abc"
      SETTINGS: '{token: abc}'
      CLIENT: auth = otelcol.auth.bearer.a.handler
      CLIENT_YAML: ', auth: {authenticator: bearertokenauth}'
      TARGET: ${SERVER}
  - name: bearer-client-header
    with:
      COMPONENT: bearer
      EXTENSION: bearertokenauth
      ARGUMENTS: |
        token  = "abc"
        scheme = "Key"
        header = "X-Token"
      SETTINGS: '{token: abc, scheme: Key, header: X-Token}'
      CLIENT: auth = otelcol.auth.bearer.a.handler
      CLIENT_YAML: ', auth: {authenticator: bearertokenauth}'
      TARGET: ${SERVER}

differences:
  - summary: "`otelcol.auth.basic` accepts valid credentials after two spaces in the `Authorization` header. The upstream extension responds with 401."
    reason: "RFC 9110, section 11.4, allows several spaces after the scheme."
    cases: [basic-server]

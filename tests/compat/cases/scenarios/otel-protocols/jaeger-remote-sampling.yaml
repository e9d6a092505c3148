defaults:
  config: |
    otelcol.extension.jaeger_remote_sampling "in" {
      http {
        endpoint = "${IN}"
      }
      source {
        ${SOURCE}
      }
    }
  files:
    strategies.json: '{"default_strategy": {"type": "probabilistic", "param": 0.5, "operation_strategies": [{"operation": "health", "type": "probabilistic", "param": 0}, {"operation": "x", "type": "ratelimiting", "param": 2}]}, "service_strategies": [{"service": "a", "type": "probabilistic", "param": 1}, {"service": "b", "type": "ratelimiting", "param": 5}, {"service": "c", "type": "ratelimiting", "param": 5, "operation_strategies": [{"operation": "o", "type": "probabilistic", "param": 0.2}]}, {"service": "d", "type": "other"}]}'
  send:
    - http: {method: GET, path: '/sampling?service=a', record: [body, content-type]}
    - http: {method: GET, path: '/sampling?service=b', record: [body, content-type]}
    - http: {method: GET, path: '/sampling?service=c', record: [body, content-type]}
    - http: {method: GET, path: '/sampling?service=d', record: [body, content-type]}
    - http: {method: GET, path: '/sampling?service=unknown', record: [body, content-type]}
    - http: {method: GET, path: '/sampling?service=', record: [body, content-type]}
cases:
  - name: file
    with: {SOURCE: 'file = "${DIR}/strategies.json"'}
  - name: empty-content
    with: {SOURCE: 'content = "{}"'}

# The mock API server rejects watches, so both agents work from one listing.
defaults:
  config: |
    loki.source.kubernetes_events "e" {
      log_format = "${FORMAT}"
      client { api_server = "http://${SERVER}" }
      forward_to = [loki.write.out.receiver]
    }
  quiet: 4
  with:
    FORMAT: logfmt
    EVENTS:
      - metadata: {name: web.1, namespace: shop, resourceVersion: "11"}
        involvedObject: {kind: Pod, namespace: shop, name: web, apiVersion: v1, resourceVersion: "7"}
        reason: Unhealthy
        message: "Readiness probe failed: Get \"http://web/?a=1&b=2\": <nil>\n\tsecond line é"
        source: {component: kubelet, host: n1}
        lastTimestamp: "2023-11-14T22:13:20Z"
        count: 3
        type: Warning
        reportingComponent: kubelet
        reportingInstance: n1
      - metadata: {name: web.2, namespace: shop, resourceVersion: "12"}
        involvedObject: {kind: Pod, namespace: shop, name: web}
        reason: Scheduled
        action: Binding
        eventTime: "2023-11-14T22:13:21.123456Z"
        lastTimestamp: null
      - metadata: {name: n1.1, namespace: default, resourceVersion: "13"}
        involvedObject: {kind: Node, name: n1}
        message: Node n1 is not ready
        lastTimestamp: "2023-11-14T22:13:22Z"
  serve:
    - {path: /api/v1/events, contains: [watch=], status: 500}
    - path: /api/v1/events
      headers: {Content-Type: application/json}
      body:
        json: {kind: EventList, apiVersion: v1, metadata: {resourceVersion: "20"}, items: "${EVENTS}"}
    - path: /api
      headers: {Content-Type: application/json}
      body:
        json: {kind: APIVersions, versions: [v1]}
    - path: /apis
      headers: {Content-Type: application/json}
      body:
        json: {kind: APIGroupList, apiVersion: v1, groups: []}
    - path: /api/v1
      headers: {Content-Type: application/json}
      body:
        json:
          kind: APIResourceList
          groupVersion: v1
          resources: [{name: events, singularName: event, kind: Event, namespaced: true, verbs: [list, watch]}]
cases:
  - name: logfmt
  - name: json
    with: {FORMAT: json}
  - name: series
    with:
      EVENTS:
        - metadata: {name: web.1, namespace: shop, resourceVersion: "11"}
          involvedObject: {kind: Pod, namespace: shop, name: web}
          reason: FailedScheduling
          eventTime: "2023-11-14T22:13:20.000000Z"
          series: {count: 5, lastObservedTime: "2023-11-14T23:00:00.000000Z"}
  - name: control-characters
    with:
      EVENTS:
        - metadata: {name: web.1, namespace: shop, resourceVersion: "11"}
          involvedObject: {kind: Pod, namespace: shop, name: web}
          message: "Probe failed: \e[31mdown"
          lastTimestamp: "2023-11-14T22:13:20Z"
differences:
  - summary: '`loki.source.kubernetes_events` writes a control character in a logfmt message as `\u001b`. Alloy writes `\x1b`.'
    reason: 'Logfmt parsers, including `stage.logfmt`, reject `\x`.'
    cases: [control-characters]
  - summary: "`loki.source.kubernetes_events` gives a repeated event with `series` the time of its last occurrence. Alloy uses that of the first."
    reason: "The line appears when the event recurs, and Loki does not reject it as too old."
    cases: [series]

# An Ingress to the UI, with a password.
# has: kind: Ingress
# has: name: COLLECTOR_SERVER_HTTP_ACCESS
# has: name: "collector-ui"
# has: password = sys.env("UI_PASSWORD")
# has: prometheus.scrape "pods"
# has: "/ui/api/v1/cluster/scale",
preset: cluster
alloy:
  uiPathPrefix: /ui
  passwordSecret: collector-ui
  clustering:
    keySecret: {name: key}
ingress:
  enabled: true
  faroPort: 12345

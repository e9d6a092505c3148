# An Ingress to the UI, which is open to everyone.
# has: kind: Ingress
# lacks: COLLECTOR_SERVER_HTTP_ACCESS
preset: cluster
alloy:
  access: open
  clustering:
    keySecret: {name: key}
ingress:
  enabled: true
  faroPort: 12345

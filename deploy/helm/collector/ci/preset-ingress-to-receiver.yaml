# An Ingress to a receiver needs no password, and the HTTP port stays closed.
# has: number: 12347
# has: name: COLLECTOR_SERVER_HTTP_ACCESS
preset: cluster
alloy:
  clustering:
    keySecret: {name: key}
  extraPorts:
    - {name: faro, port: 12347, targetPort: 12347}
ingress:
  enabled: true

# An Ingress to the UI, with a password in the configuration.
# has: kind: Ingress
# has: name: COLLECTOR_SERVER_HTTP_ACCESS
preset: cluster
alloy:
  clustering:
    keySecret: {name: key}
  configMap:
    content: |
      http {
        auth {
          basic {
            username = "ops"
            password = sys.env("PASSWORD")
          }
        }
      }
ingress:
  enabled: true
  faroPort: 12345

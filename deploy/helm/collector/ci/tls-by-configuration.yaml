# has: scheme: HTTPS
alloy:
  listenScheme: HTTPS
  configMap:
    content: |
      http {
        tls {
          cert_file = "/etc/tls/tls.crt"
          key_file  = "/etc/tls/tls.key"
        }
      }

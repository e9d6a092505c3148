cases:
  - name: log-record
    config: |
      prometheus.receive_http "in" {
        http {
          listen_address = "${HOST}"
          listen_port = 21001
        }
        grpc {
          listen_address = "${HOST}"
          listen_port = 21002
        }
        forward_to = [prometheus.echo.e.receiver, prometheus.remote_write.out.receiver]
      }
      logging {
        format = "json"
        write_to = [loki.process.echo.receiver]
      }
      loki.process "echo" {
        forward_to = [loki.write.out.receiver]
        stage.match {
          selector = `{component="alloy"} !~ "received metrics"`
          action = "drop"
        }
        stage.json { expressions = {metrics = ""} }
        stage.output { source = "metrics" }
        stage.replace {
          expression = `( \d{13})`
          replace = ""
        }
      }
      prometheus.echo "e" { }
    send:
      - samples:
          - {labels: {__name__: a, x: '1'}, value: 1.5}

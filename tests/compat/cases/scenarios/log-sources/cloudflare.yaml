cases:
  - name: lines
    env: {ALLOY_CLOUDFLARE_API_URL: 'http://${SERVER}'}
    config: |
      loki.source.cloudflare "in" {
        zone_id    = "zone"
        api_token  = "token"
        workers    = 1
        labels     = {job = "cloudflare"}
        forward_to = [loki.write.out.receiver]
      }
    serve:
      - {path: /zones/zone/logs/received, times: 1, status: 429, headers: {retry-after: '1'}}
      - path: /zones/zone/logs/received
        contains: [Bearer token, EdgeStartTimestamp]
        times: 1
        body: "{\"EdgeStartTimestamp\":1700000000000000001,\"RayID\":\"a\"}\n{\"RayID\":\"no timestamp\"}\n"
      - {path: /zones/zone/logs/received, body: ''}
    quiet: 4

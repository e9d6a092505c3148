# fails: ingress: it routes to the UI and API, which deny other hosts
preset: cluster
ingress:
  enabled: true
  faroPort: 12345

# fails: ingress: it routes to the UI and API, which deny other hosts
preset: cluster
ingress:
  enabled: true
  extraPaths:
    - path: /ui
      pathType: Prefix
      backend:
        service:
          name: test-collector
          port: {name: http-metrics}

# helm: --is-upgrade
# warns: reads a URL from REMOTE_WRITE_URL, which is not set
# warns: alloy.clustering.keySecret
preset: cluster
alloy:
  extraEnv:
    - {name: USERNAME, value: collector}

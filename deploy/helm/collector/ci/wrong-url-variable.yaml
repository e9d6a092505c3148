# helm: --is-upgrade
# fails: reads a URL from REMOTE_WRITE_URL, which is not set
preset: cluster
alloy:
  extraEnv:
    - {name: USERNAME, value: collector}

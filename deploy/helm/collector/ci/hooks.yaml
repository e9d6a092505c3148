# Without a headless Service, the hook creates one.
# helm: --is-upgrade
# has: --fail-on=never
# has: --server=http://test-collector:12345/ui
# has: --server=http://test-collector-ready:12345/ui
# has: helm.sh/hook: post-upgrade,post-rollback
# has: hook-failed,hook-succeeded
# lacks: cluster-key
validation: {allowLostJobs: true}
alloy:
  uiPathPrefix: /ui

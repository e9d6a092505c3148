# helm: --is-upgrade
# lacks: helm.sh/hook
validation:
  enabled: false

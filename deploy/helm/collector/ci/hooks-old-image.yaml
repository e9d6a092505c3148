# This image has neither `plan` nor `ready`.
# helm: --is-upgrade
# has: name: test-collector-validate
# lacks: name: test-collector-plan
# lacks: name: test-collector-ready
image: {tag: 1.3.0-root}

# fails: write 512Mi
alloy:
  resources:
    limits: {memory: 512m}

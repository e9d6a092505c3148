# fails: alloy.passwordSecret: the chart cannot add its http block
alloy:
  passwordSecret: collector-ui
  configMap:
    content: |
      http { }

defaults:
  config: |
    loki.source.awsfirehose "in" {
      http {
        listen_address = "${HOST}"
        listen_port    = 21001
      }
      access_key             = "key"
      use_incoming_timestamp = true
      relabel_rules          = loki.relabel.rules.rules
      forward_to             = [loki.write.out.receiver]
    }
    loki.relabel "rules" {
      forward_to = []
      rule {
        action = "labelmap"
        regex  = "__aws_(.+)"
      }
      rule {
        target_label = "job"
        replacement  = "firehose"
      }
    }
cases:
  - name: records
    send:
      - http: {path: /awsfirehose/api/v1/push, body: '{"timestamp": 1700000000123, "records": [{"data": "ZGlyZWN0"}, {"data": "!"}, {"data": "H4sIAAAAAAACA0WNPQvCMBCG/0q52cGoILgFjJ2c0k2KpHKEQPNBLlWk9L+b04I33PC897w3Q3wFzHBqQMCmgTHaNscpMbAr0CWj8UyICU0DPbJLxcVwcWPBTDW7geFwgL5uj0TGYvdOyNpZdvJ+VVrLVq2d6omhfL0Ziqv3xXh+Ko7b34jd/vBv4hZkBZZ++QCz8TIOtAAAAA=="}, {"data": "H4sIAAAAAAACAytJrSgBAMenizsEAAAA"}]}'}
        headers: {x-amz-firehose-access-key: key}
      - http: {path: /awsfirehose/api/v1/push, body: '{"timestamp": 1700000000123, "records": [{"data": "YXR0cmlidXRlcw=="}]}'}
        headers: {x-amz-firehose-access-key: key, x-scope-orgid: tenant, x-amz-firehose-request-id: id, x-amz-firehose-source-arn: arn,
          x-amz-firehose-common-attributes: '{"commonAttributes":{"lbl_myTeam.name":"a","lbl_Plain":"b","lbl_0":"c","other":"d"}}'}
  - name: rejected
    send:
      - http: {path: /awsfirehose/api/v1/push, body: '{"timestamp": 1700000000123, "records": [{"data": "d3Jvbmcga2V5"}]}'}
        headers: {x-amz-firehose-access-key: wrong}
      - http: {path: /awsfirehose/api/v1/push, body: '{'}
        headers: {x-amz-firehose-access-key: key}
      - http: {path: /awsfirehose/api/v1/push, body: '{"timestamp": 1700000000123, "records": [{"data": "bGFzdA=="}]}'}
        headers: {x-amz-firehose-access-key: key}
  # The records have an unpaired surrogate, invalid UTF-8, a null log stream, a null message, wrapped base64, and compressed plain text.
  - name: irregular-records
    send:
      - headers: {x-amz-firehose-access-key: key}
        http:
          path: /awsfirehose/api/v1/push
          body:
            json:
              timestamp: 1700000000123
              records:
                - {data: "H4sIAAAAAAACAz2OMQ+CMBCF/wq52cHKoHFrIjIxwabEVDhJE6BNe9UYwn+3p4233fe9vLwFJvReDdi8LcIxg5Ns5K0q6lqWBWwyMK8ZHQvB32iG0plgGQwJ1ORQTUw8Ex/uvnPakjbzWY+Ezkd3gQe0v3zxxJm+bAHd/6tJxyWkJu4W+206scujSxs52wXKrqE/5D2s7foB2DOgDr8AAAA="}
                - {data: "H4sIAAAAAAACAz2OywrCMBBFf6XM2oXRheAuYOzKVbqTIqmOIdA8SFJFSr9dMxqc3ZxzudwZLKakNHavgLBv4MA7fjkJKXkrYNWAfzqMJBh9o9dt9FMgoCuQOaKyRBKRNA3pGk3IxrujGTPGVNwZ7tD/8uKBLn/ZDOb2r86mLMnKUjfbreuxzba4upGy6j3A0i8f2hRAw7gAAAA="}
                - {data: "H4sIAAAAAAACAz2OOwsCMRCE/8qxtYXRQrA7MF5llevkkKhrCORFHooc99/NanC7/WZ3ZmawmJJUOL4Dwr6DQz/2lxMXoh84rDrwL4eRBEab8WqIvgQCqgGRI0pbiSvGVJTKNd2iDll7d9QmY0xVPMMDpt8Df6LLXzaDvv+9s65VsrRkznbrNmyzrVorSbeUAsu0fABRzt0WugAAAA=="}
                - {data: "H4sIAAAAAAACAz2OuwoCMRBFf2WZ2sJoIdgtGLeyynaySNQxBPIimSiy7L+baHC6OedyuTNYTEkqHN8BYd/BoR/7y4kL0Q8cVh34l8NYBauf8WqIPocKVAOCIkpbSaok5Wu6RR1Ie3fUhjCm4s7wgOmX50909GUz6Pu/mnRZQtLWbrZbt2ObbXFtYzEuG7NMywcyE2/ntwAAAA=="}
                - {data: "d3Jh\ncHBlZA=="}
                - {data: "H4sIAAAAAAACA8vLL1HwCvb3AwDSJhnwCAAAAA=="}
                - {data: "bGFzdA=="}

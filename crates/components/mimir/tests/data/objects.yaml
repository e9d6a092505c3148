# Every receiver type with all of its fields, a routing tree, and time intervals.
- apiVersion: monitoring.coreos.com/v1alpha1
  kind: AlertmanagerConfig
  metadata: {name: all, namespace: shop, labels: {team: shop}}
  spec:
    route:
      receiver: web
      groupBy: [job, alertname]
      groupWait: 30s
      groupInterval: 5m
      repeatInterval: 12h
      matchers: [{name: severity, value: critical, matchType: "="}, {name: job, value: 'a"b\c', regex: true}]
      muteTimeIntervals: [nights]
      routes:
        - receiver: chat
          continue: true
          activeTimeIntervals: [nights]
          matchers: [{name: team, value: "x|y", matchType: "=~"}, {name: zone, value: z, matchType: "!="}]
          routes: [{receiver: others, matchers: [{name: a, value: b}]}]
    inhibitRules:
      - sourceMatch: [{name: severity, value: critical, matchType: "="}]
        targetMatch: [{name: severity, value: warn.*, regex: true}, {name: namespace, value: shop, matchType: "="}]
        equal: [job]
    muteTimeIntervals:
      - name: nights
        timeIntervals:
          - times: [{startTime: "20:00", endTime: "24:00"}]
            weekdays: ["Monday:Friday", saturday]
            daysOfMonth: [{start: 1, end: 5}]
            months: ["1:3", "5"]
            years: ["2026:2028"]
    receivers:
      - name: web
        webhookConfigs:
          - {sendResolved: true, url: "http://a/b", maxAlerts: 5, timeout: 10s}
          - urlSecret: {name: s, key: url}
            httpConfig:
              authorization: {type: Basic, credentials: {name: s, key: token}}
              proxyURL: http://proxy:1
              followRedirects: false
              enableHttp2: true
          - url: http://c
            httpConfig:
              basicAuth: {username: {name: s, key: user}, password: {name: s, key: token}}
          - url: http://d
            httpConfig:
              oauth2:
                clientId: {configMap: {name: m, key: id}}
                clientSecret: {name: s, key: token}
                tokenUrl: http://t/
                scopes: [x]
                endpointParams: {apiVersion: "1"}
          - url: http://e
            httpConfig: {bearerTokenSecret: {name: s, key: token}}
      - name: chat
        slackConfigs:
          - apiURL: {name: s, key: url}
            sendResolved: false
            channel: "#c"
            username: u
            color: c
            title: t
            titleLink: http://l
            pretext: p
            text: x
            fields: [{title: a, value: b, short: true}]
            shortFields: true
            footer: f
            fallback: g
            callbackId: i
            iconEmoji: ":e:"
            iconURL: http://i
            imageURL: http://j
            thumbURL: http://k
            linkNames: true
            mrkdwnIn: [text]
            actions: [{type: button, text: t, url: "http://u", style: s, name: w, value: v, confirm: {text: x, title: q, okText: o, dismissText: d}}]
        discordConfigs: [{apiURL: {name: s, key: url}, title: t, message: m, content: c, username: u, avatarURL: "http://a"}]
        telegramConfigs: [{botToken: {name: s, key: token}, apiURL: "https://t", chatID: -5, messageThreadID: 7, message: m, disableNotifications: true, parseMode: HTML}]
        webexConfigs: [{apiURL: "https://w", message: m, roomID: r, httpConfig: {authorization: {type: Bearer, credentials: {name: s, key: token}}}}]
        msteamsConfigs: [{webhookUrl: {name: s, key: url}, title: t, summary: s, text: x}]
        msteamsv2Configs: [{webhookURL: {name: s, key: url}, title: t, text: x}]
        wechatConfigs: [{apiSecret: {name: s, key: token}, apiURL: "http://w", corpID: c, agentID: a, toUser: u, toParty: p, toTag: t, message: m, messageType: text}]
      - name: others
        pagerdutyConfigs:
          - routingKey: {name: s, key: token}
            url: http://p
            client: c
            clientURL: http://c
            description: d
            severity: s
            class: l
            group: g
            component: o
            details: [{key: camelCase, value: v}]
            pagerDutyImageConfigs: [{src: s, href: h, alt: a}]
            pagerDutyLinkConfigs: [{href: h, alt: t}]
        opsgenieConfigs:
          - apiKey: {name: s, key: token}
            apiURL: http://o
            message: m
            description: d
            source: s
            tags: t
            note: w
            priority: P1
            updateAlerts: true
            details: [{key: k, value: v}]
            responders: [{id: i, type: team}, {name: w, type: user}]
            entity: e
            actions: a
        emailConfigs:
          - to: a@b
            from: c@d
            hello: h
            smarthost: mail:25
            authUsername: u
            authPassword: {name: s, key: token}
            authIdentity: i
            headers: [{key: Subject, value: x}]
            html: h
            text: t
            requireTLS: false
            tlsConfig: {serverName: w, insecureSkipVerify: true}
        victoropsConfigs: [{apiKey: {name: s, key: token}, apiUrl: "http://v", routingKey: r, messageType: m, entityDisplayName: e, stateMessage: s, monitoringTool: t, customFields: [{key: myKey, value: v}]}]
        pushoverConfigs: [{userKey: {name: s, key: user}, token: {name: s, key: token}, title: t, message: m, url: "http://u", urlTitle: l, ttl: 1h, device: d, priority: "1", retry: 1m, expire: 1h, html: true}]
        snsConfigs: [{apiURL: "http://s", topicARN: t, subject: s, message: m, attributes: {myKey: v}, sigv4: {region: r, roleArn: a, accessKey: {name: s, key: user}, secretKey: {name: s, key: token}}}]
# In the exempt namespace. Its receiver has no integrations.
- apiVersion: monitoring.coreos.com/v1alpha1
  kind: AlertmanagerConfig
  metadata: {name: central, namespace: monitoring}
  spec:
    route: {receiver: r, matchers: [{name: a, value: b, matchType: "="}]}
    receivers: [{name: r}]
- {apiVersion: v1, kind: Secret, metadata: {name: s, namespace: shop}, data: {url: aHR0cHM6Ly9ob29rLmV4YW1wbGUveA==, token: aHVudGVyMg==, user: bWU=}}
- {apiVersion: v1, kind: ConfigMap, metadata: {name: m, namespace: shop}, data: {id: client}}

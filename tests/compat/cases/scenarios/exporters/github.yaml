# The labels of the build_info series describe the build and the machine.
defaults:
  ignore:
    - {name: .*_build_info, field: 'labels\[(version|revision|branch|tags|go.*)\]'}
  serve:
    - {path: /api/repos/ann/tea, body: {json: {name: tea, owner: {login: ann}, license: {key: mit}, language: Rust, archived: false, private: true, fork: false, forks: 13, stargazers_count: 23, open_issues: 33,
          subscribers_count: 43, size: 53}}}
    - {path: /api/repos/ann/tea/releases, body: {json: [{name: First, tag_name: v1, assets: [{name: tea.deb, size: 9, download_count: 5, created_at: '2023-01-02T03:04:05Z'}, {name: tea.rpm, size: 9, download_count: 6,
                created_at: '2023-01-02T03:04:05Z'}]}, {name: null, tag_name: v0, assets: [{name: tea.deb, size: 9, download_count: 1, created_at: '2023-01-02T03:04:05Z'}]}]}}
    - {path: /api/repos/ann/tea/pulls, body: {json: [{user: {login: bob}}, {user: {login: eve}}]}}
    - {path: /api/users/bob/repos, body: {json: [{name: cups, owner: {login: bob}, license: null, language: null, archived: false, private: false, fork: true, forks: 11, stargazers_count: 21, open_issues: 31,
            subscribers_count: 41, size: 51}]}}
    - {path: /api/orgs/shop/repos, contains: ['?page=2'], body: {json: [{name: till, owner: {login: shop}, license: {key: mit}, language: Rust, archived: false, private: false, fork: false, forks: 14, stargazers_count: 24,
            open_issues: 34, subscribers_count: 44, size: 54}]}}
    - {path: /api/orgs/shop/repos, headers: {Link: '<http://${SERVER}/api/orgs/shop/repos?page=2>; rel="next", <http://${SERVER}/api/orgs/shop/repos?page=2>; rel="last"'}, body: {json: [{name: web, owner: {
              login: shop}, license: {key: mit}, language: Rust, archived: true, private: false, fork: false, forks: 12, stargazers_count: 22, open_issues: 32, subscribers_count: 42, size: 52}]}}
    - {path: /api/rate_limit, headers: {X-RateLimit-Limit: '5000', X-RateLimit-Remaining: '4321', X-RateLimit-Reset: '1700000000'}, record: [Authorization], body: {json: {}}}
  quiet: 3
cases:
  - name: repositories
    files:
      token: "from-file\n"
    config: |
      prometheus.exporter.github "token" {
        api_url = "http://${SERVER}/api"
        api_token = "sesame"
        repositories = ["ann/tea"]
        organizations = ["shop"]
        users = ["bob"]
      }
      prometheus.exporter.github "file" {
        api_url = "http://${SERVER}/api"
        api_token_file = "${DIR}/token"
      }
      prometheus.exporter.github "anonymous" {
        api_url = "http://${SERVER}/api"
        users = ["bob"]
      }
      discovery.relabel "token" {
        targets = prometheus.exporter.github.token.targets
        rule {
          target_label = "job"
          replacement  = "token"
        }
      }
      discovery.relabel "file" {
        targets = prometheus.exporter.github.file.targets
        rule {
          target_label = "job"
          replacement  = "file"
        }
      }
      discovery.relabel "anonymous" {
        targets = prometheus.exporter.github.anonymous.targets
        rule {
          target_label = "job"
          replacement  = "anonymous"
        }
      }
      prometheus.scrape "s" {
        targets         = array.concat(discovery.relabel.token.output, discovery.relabel.file.output, discovery.relabel.anonymous.output)
        scrape_interval = "2s"
        scrape_timeout  = "2s"
        forward_to      = [prometheus.remote_write.out.receiver]
      }
  - name: missing-repository
    config: |
      prometheus.exporter.github "e" {
        api_url = "http://${SERVER}/api"
        repositories = ["ann/none"]
        users = ["bob"]
      }
      prometheus.scrape "s" {
        targets         = prometheus.exporter.github.e.targets
        scrape_interval = "2s"
        scrape_timeout  = "2s"
        forward_to      = [prometheus.remote_write.out.receiver]
      }
  - name: no-rate-limit
    serve:
      - {path: /api/repos/ann/tea, body: {json: {name: tea, owner: {login: ann}, license: {key: mit}, language: Rust, archived: false, private: true, fork: false, forks: 13, stargazers_count: 23, open_issues: 33,
            subscribers_count: 43, size: 53}}}
      - {path: /api/repos/ann/tea/releases, body: {json: [{name: First, tag_name: v1, assets: [{name: tea.deb, size: 9, download_count: 5, created_at: '2023-01-02T03:04:05Z'}, {name: tea.rpm, size: 9, download_count: 6,
                  created_at: '2023-01-02T03:04:05Z'}]}, {name: null, tag_name: v0, assets: [{name: tea.deb, size: 9, download_count: 1, created_at: '2023-01-02T03:04:05Z'}]}]}}
      - {path: /api/repos/ann/tea/pulls, body: {json: [{user: {login: bob}}, {user: {login: eve}}]}}
      - {path: /api/users/bob/repos, body: {json: [{name: cups, owner: {login: bob}, license: null, language: null, archived: false, private: false, fork: true, forks: 11, stargazers_count: 21, open_issues: 31,
              subscribers_count: 41, size: 51}]}}
      - {path: /api/orgs/shop/repos, contains: ['?page=2'], body: {json: [{name: till, owner: {login: shop}, license: {key: mit}, language: Rust, archived: false, private: false, fork: false, forks: 14,
              stargazers_count: 24, open_issues: 34, subscribers_count: 44, size: 54}]}}
      - {path: /api/orgs/shop/repos, headers: {Link: '<http://${SERVER}/api/orgs/shop/repos?page=2>; rel="next", <http://${SERVER}/api/orgs/shop/repos?page=2>; rel="last"'}, body: {json: [{name: web, owner: {
                login: shop}, license: {key: mit}, language: Rust, archived: true, private: false, fork: false, forks: 12, stargazers_count: 22, open_issues: 32, subscribers_count: 42, size: 52}]}}
    config: |
      prometheus.exporter.github "e" {
        api_url = "http://${SERVER}/api"
        users = ["bob"]
      }
      prometheus.scrape "s" {
        targets         = prometheus.exporter.github.e.targets
        scrape_interval = "2s"
        scrape_timeout  = "2s"
        forward_to      = [prometheus.remote_write.out.receiver]
      }
differences:
  - summary: If one GitHub repository or the rate limit endpoint is not found, the other metrics are still exposed. Alloy exposes none.
    reason: A deleted repository, or a GitHub Enterprise server without rate limits, does not cost all metrics.
    cases: [missing-repository, no-rate-limit]

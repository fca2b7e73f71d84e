apiVersion: 1

datasources:
  - name: Takt
    uid: takt
    type: tempo
    access: proxy
    # Without `auth: required`, a host name such as `takt.example.com` must be in
    # `server.allowed_hosts`.
    url: http://127.0.0.1:3200
    jsonData:
      # Takt answers gRPC on its HTTP port, so results appear while they are found.
      streamingEnabled: { search: true, metrics: true }
      nodeGraph: { enabled: true }
      # Older plugins do not identify themselves as Grafana, and would show a partial count as complete.
      httpHeaderName1: X-Takt-Fail-On-Missing-Data
      # Where multi-tenancy is on, name the tenant here and its value under `secureJsonData`:
      # httpHeaderName2: X-Scope-OrgID
      # With `auth: required`, `basicAuth: true`, `basicAuthUser: TENANT`, and the token as `basicAuthPassword` under `secureJsonData`.
      # The service map reads Prometheus; without one, `serviceMap` stays away.
    secureJsonData:
      httpHeaderValue1: "true"

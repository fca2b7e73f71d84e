# The data source from deploy/grafana, with Takt's host name in the Compose network.
# Takt accepts this name because it has no dot. Add any other name to `server.allowed_hosts`.
apiVersion: 1

datasources:
  - name: Takt
    uid: takt
    type: tempo
    access: proxy
    url: http://takt:3200
    basicAuth: $TAKT_GRAFANA_SENDS_TOKEN
    basicAuthUser: single-tenant
    jsonData:
      streamingEnabled: { search: true, metrics: true }
      nodeGraph: { enabled: true }
      # Older plugins do not identify themselves as Grafana, and would show a partial count as complete.
      httpHeaderName1: X-Takt-Fail-On-Missing-Data
    secureJsonData:
      httpHeaderValue1: "true"
      basicAuthPassword: $TAKT_GRAFANA_TOKEN

# The data source from deploy/grafana, with Takt's host name in the Compose network.
apiVersion: 1

datasources:
  - name: Takt
    uid: takt
    type: tempo
    access: proxy
    url: http://takt:3200
    jsonData:
      streamingEnabled: { search: true, metrics: true }
      nodeGraph: { enabled: true }

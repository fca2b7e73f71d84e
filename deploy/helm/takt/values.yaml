# docs/kubernetes.md says how to install, upgrade and scale; ci/ has values for each deployment.

# single:  one process with a disk
# cluster: identical processes and a bucket (docs/scaling.md)
# roles:   roles apart, over Kafka and a bucket (docs/kafka.md)
deployment: single

# What all names begin with. By default the release's, with `-takt` unless it has that.
fullnameOverride: ""

image:
  # No image is published: `make image`, and push it where your nodes can pull it.
  repository: takt
  # By default the chart's appVersion.
  tag: ""
  # `sha256:…`; it comes before the tag.
  digest: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# Takt's own configuration (docs/configuration.md). Addresses, paths and names of nodes are the chart's.
# Write a secret as ${VARIABLE}, and give that by `pod.env` or `pod.envFrom`.
config:
  telemetry:
    log: { format: json }

auth:
  # Whether who sends spans or asks for them shows a token (docs/access.md). The control plane always asks.
  required: true
  # A Secret with the admin token as `token`; deploy/helm/make-secrets makes one.
  # Only `single` can do without: it makes one, and shows it once in its log.
  adminTokenSecret: ""

# Mutual TLS between the processes of `cluster` and `roles`: by cert-manager, or by Secrets of yours.
tls:
  certManager:
    enabled: false
    # By default the chart makes an authority for this release alone. Whoever has a certificate of it reads every tenant.
    issuerRef: {}
    # Certificates are read at the start: restart the pods within `renewBefore` after a renewal.
    duration: 8760h
    renewBefore: 4380h
  # Secrets with tls.crt, tls.key and ca.crt for `*.NAME-nodes.NAMESPACE.svc`; deploy/helm/make-secrets makes them.
  # This one has the common name `takt-voter`, and is for processes with a control plane.
  voterSecret: ""
  # For the other processes of `roles`.
  nodeSecret: ""

rollout:
  # How long a pod goes on serving after it was taken out of its Services, until all proxies have heard of that.
  stopDelaySeconds: 5
  # How long it may take then to write what it has into blocks. What is left stays in the journal.
  drainSeconds: 60
  # How long a new pod of many runs before it counts as ready, and the next one may go.
  # The others find its new address by name, so this should outlast caches of DNS.
  readyDelaySeconds: 30

# For all pods. `single`, `cluster`, each role and each zone may have a `pod` and a `config` of their own, which are laid over these.
pod:
  # Takt takes half of the limit for `server.max_memory`.
  resources:
    # Kubernetes requests as much memory as the limit.
    requests: { cpu: 500m }
    limits: { memory: 2Gi }
  env: []
  envFrom: []
  volumes: []
  volumeMounts: []
  labels: {}
  annotations: {}
  nodeSelector: {}
  tolerations: []
  affinity: {}
  # By default the pods of a role are spread over zones and machines where that is possible.
  topologySpreadConstraints: []
  priorityClassName: ""
  securityContext:
    runAsNonRoot: true
    runAsUser: 65532
    runAsGroup: 65532
    fsGroup: 65532
    fsGroupChangePolicy: OnRootMismatch
    seccompProfile: { type: RuntimeDefault }

# Of every `disk`; by default the cluster's. Disks outlast their pods and the release.
storageClass: ""

single:
  # The journal, the control log, and the blocks unless `config.storage` names a bucket.
  disk: 50Gi

cluster:
  replicas: 3
  # The control log. Spans are in the bucket.
  disk: 10Gi
  # `autoscaling: { minReplicas: 3, maxReplicas: 9, cpuPercent: 70 }` takes the place of `replicas`.

# A role without replicas is left out; one without a `disk` has an emptyDir.
# `autoscaling` is as for `cluster`. Block builders, samplers and metrics generators also take `lagSeconds` there.
# The control plane, live stores and the roles of which one is enough take none.
roles:
  control-plane: { replicas: 3, disk: 10Gi }
  distributor: { replicas: 2 }
  live-store:
    # In each zone. The ring gets as many partitions.
    replicas: 1
    # Each has all recent spans. Place one by `pod: { nodeSelector: { topology.kubernetes.io/zone: … } }`.
    # With `paused: true` its pods stay as they are in an upgrade.
    zones:
      a: {}
      b: {}
  # Its disk is for spans that are set aside.
  block-builder: { replicas: 1, disk: 10Gi }
  sampler: { replicas: 1 }
  # Its disk is for samples that wait for remote write.
  metrics-generator: { replicas: 1, disk: 10Gi }
  query-frontend: { replicas: 2 }
  querier: { replicas: 2 }
  backend-scheduler: { replicas: 1 }
  backend-worker: { replicas: 1 }
  # Optional query frontends that only evaluate rules; one of them is elected. To evaluate rules in the
  # regular query frontends instead, set `config.ruler.enabled`.
  ruler: { replicas: 0 }
  # Requires `config.canary`. One replica is elected to run the checks.
  canary: { replicas: 0 }

serviceAccount:
  create: true
  # By default that of the release.
  name: ""
  # For a workload identity that opens the bucket.
  annotations: {}

services:
  # OTLP on 4317 and 4318. `extraPorts: [{ name: zipkin, port: 9411 }]` for other receivers that `config` opens.
  otlp: { type: ClusterIP, annotations: {}, extraPorts: [] }
  # Tempo's API on 3200 and 9095.
  query: { type: ClusterIP, annotations: {} }
  # The admin API and the console on 3200.
  admin: { type: ClusterIP, annotations: {} }

# The port for nodes is open to the pods of this release alone.
networkPolicy:
  enabled: true
  # Who reaches the receivers, as `from` of a NetworkPolicy. By default every pod; an empty list is nobody else.
  senders: [{ namespaceSelector: {} }]
  # Who reaches the APIs, the console and `/metrics`.
  readers: [{ namespaceSelector: {} }]
  # Rules of `egress` for the bucket, Kafka and whatever else `config` names. With any, the rest is closed but for DNS.
  egress: []

# For the Prometheus Operator.
podMonitor:
  enabled: false
  labels: {}
  interval: 30s
  # With `auth.required`: a Secret whose `token` has the scope `control:read` for the tenant `*`.
  tokenSecret: ""
  # Where `config.server.tls` is set.
  tlsConfig: {}

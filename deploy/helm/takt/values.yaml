# See docs/kubernetes.md to install, upgrade and scale Takt. ci/ has example values for each deployment mode.

# Deployment mode:
#   single:  one process with a disk
#   cluster: identical processes that share a bucket (docs/scaling.md)
#   roles:   separate pods for each role, with Kafka and a bucket (docs/kafka.md)
deployment: single

# Prefix of all resource names. Defaults to the release name, plus `-takt` unless the name already has it.
fullnameOverride: ""

# IP families of the Kubernetes cluster, with its primary family first: [IPv4], [IPv6], [IPv4, IPv6] or [IPv6, IPv4].
# They determine the addresses that the pods listen on, and the addresses of the Services.
# An upgrade can add or remove the second family, but cannot change the first.
ipFamilies: [IPv4]

image:
  # No image is published. Build one with `make image`, and push it to a registry that your nodes can pull from.
  repository: takt
  # Defaults to the chart's appVersion.
  tag: ""
  # Image digest, as `sha256:…`. It takes precedence over the tag.
  digest: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# Takt's configuration (docs/configuration.md). The chart sets listen addresses, paths and node names.
# Write each secret as ${VARIABLE}, and set that variable in `pod.env` or `pod.envFrom`.
config:
  telemetry:
    log: { format: json }

auth:
  # Whether clients need a token to send or query spans (docs/access.md). This does not affect the control plane.
  required: true
  # Name of a Secret with the admin token under the key `token`. deploy/helm/make-secrets generates a token.
  # Optional only in `single` mode, where Takt generates a token. The notes of `helm install` show how to use it.
  adminTokenSecret: ""

# Mutual TLS between processes in `cluster` and `roles` mode. Use either cert-manager or your own Secrets.
tls:
  certManager:
    enabled: false
    # Issuer of the certificates. By default, the chart creates a CA for this release only.
    # A certificate from this issuer for a name in `*.NAME-nodes.NAMESPACE.svc` gives access to every tenant.
    issuerRef: {}
    # Takt reloads renewed certificates without a restart.
    duration: 8760h
    renewBefore: 4380h
  # Your own Secrets, each with tls.crt, tls.key and ca.crt, valid for `*.NAME-nodes.NAMESPACE.svc`.
  # deploy/helm/make-secrets generates these files.
  # Secret for the processes that run the control plane. Its certificate must have the common name `takt-voter`.
  voterSecret: ""
  # Secret for all other processes in `roles` mode.
  nodeSecret: ""

rollout:
  # How long a pod keeps serving after it is removed from its Services, so that proxies have time to notice.
  stopDelaySeconds: 5
  # How long the pod then has to flush its spans to blocks. Spans that are not flushed stay in the journal.
  drainSeconds: 60
  # In a deployment with several pods, how long a new pod runs before it counts as ready and the rollout continues.
  # Other pods find its new address through DNS, so set this longer than DNS records are cached.
  readyDelaySeconds: 30

# Settings for all pods. `single`, `cluster`, each role and each zone can have their own `pod` and `config`,
# which are merged over the top-level ones.
pod:
  # `server.max_memory` defaults to half of the memory limit.
  resources:
    # Without a memory request, Kubernetes sets it to the memory limit.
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
  # By default, the pods of a role are spread across zones and nodes where possible.
  topologySpreadConstraints: []
  priorityClassName: ""
  securityContext:
    runAsNonRoot: true
    runAsUser: 65532
    runAsGroup: 65532
    fsGroup: 65532
    fsGroupChangePolicy: OnRootMismatch
    seccompProfile: { type: RuntimeDefault }

# Storage class of every `disk`. Defaults to the cluster's default class.
# Volumes are kept when their pods or the release are deleted.
storageClass: ""

single:
  # Size of the volume for the journal and the control log. It also stores blocks, unless `config.storage` sets a bucket.
  disk: 50Gi

cluster:
  replicas: 3
  # Size of each pod's volume for the control log. Spans are stored in the bucket.
  disk: 10Gi
  # To autoscale, set `autoscaling: { minReplicas: 3, maxReplicas: 9, cpuPercent: 70 }`. `replicas` is then ignored.

# A role with 0 replicas is not deployed. A role without a `disk` uses an emptyDir volume.
# `autoscaling` works as for `cluster`. For block builders, samplers and metrics generators, it also accepts `lagSeconds`.
# The control plane, live stores and roles that need only one replica do not support `autoscaling`.
roles:
  control-plane: { replicas: 3, disk: 10Gi }
  distributor: { replicas: 2 }
  live-store:
    # Number of live stores in each zone. This is also the number of partitions in the ring.
    replicas: 1
    # Each zone stores all recent spans. To pin a zone to nodes, set its
    # `pod: { nodeSelector: { topology.kubernetes.io/zone: … } }`.
    # Set `paused: true` on a zone to leave its pods unchanged during an upgrade.
    zones:
      a: {}
      b: {}
  block-builder: { replicas: 1, disk: 10Gi }
  sampler: { replicas: 1 }
  # The metrics generator's disk stores samples that are queued for remote write.
  metrics-generator: { replicas: 1, disk: 10Gi }
  query-frontend: { replicas: 2 }
  querier: { replicas: 2 }
  backend-scheduler: { replicas: 1 }
  backend-worker: { replicas: 1 }
  # Optional query frontends that only evaluate rules; one of them is elected. To evaluate rules in the
  # regular query frontends instead, set `config.ruler.enabled`.
  ruler: { replicas: 0 }
  # The canary sends test traces and reads them back. It requires `config.canary`. One replica is elected to run the checks.
  canary: { replicas: 0 }

serviceAccount:
  create: true
  # Name of the service account. Defaults to the prefix of all resource names, or to `default` if `create` is false.
  name: ""
  # Annotations, for example for a workload identity with access to the bucket.
  annotations: {}

services:
  # OTLP on ports 4317 and 4318. Add the ports of other receivers that you enable in `config`, for example
  # `extraPorts: [{ name: zipkin, port: 9411 }]`.
  otlp: { type: ClusterIP, annotations: {}, extraPorts: [] }
  # The Tempo-compatible query API, on ports 3200 and 9095.
  query: { type: ClusterIP, annotations: {} }
  # The admin API and the console, on port 3200.
  admin: { type: ClusterIP, annotations: {} }

# With the network policy, only the pods of this release can reach the port for traffic between nodes.
networkPolicy:
  enabled: true
  # Clients that may send spans, in the format of a NetworkPolicy's `from`. Defaults to all pods.
  # An empty list allows only the pods of this release.
  senders: [{ namespaceSelector: {} }]
  # Clients that may reach the APIs, the console and `/metrics`, in the same format.
  readers: [{ namespaceSelector: {} }]
  # Egress rules for the bucket, Kafka and other endpoints in `config`. If you set any, all other outgoing traffic
  # is blocked, except to DNS and to the pods of this release.
  egress: []

# A PodMonitor for the Prometheus Operator.
podMonitor:
  enabled: false
  labels: {}
  interval: 30s
  # Needed with `auth.required`: a Secret whose key `token` is a token with the scope `control:read` for the tenant `*`.
  tokenSecret: ""
  # TLS settings for scraping. Needed if `config.server.tls` is set.
  tlsConfig: {}

{{- range $name, $it := include "takt.workloads" . | fromYaml }}
{{- $config := include "takt.config" (list $ $it) }}
{{- $selector := include "takt.selector" $ | fromYaml }}
{{- $_ := set $selector "app.kubernetes.io/component" $it.component }}
{{- $ofRole := deepCopy $selector }}
{{- with $it.zone }}{{ $_ := set $selector "takt.example/zone" . }}{{ end }}
{{- $hasToken := dig "control" "auth" "admin_token_file" "" (include "takt.fixedConfig" (list $ $it) | fromYaml) }}
{{- $scheme := include "takt.scheme" $it.config }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "takt.metadata" (list $ $name) | nindent 2 }}
data:
  takt.yaml: |
    {{- $config | nindent 4 }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "takt.metadata" (list $ $name) | nindent 2 }}
    app.kubernetes.io/component: {{ $it.component }}
spec:
  {{- if not $it.autoscaling }}
  replicas: {{ int $it.replicas }}
  {{- end }}
  serviceName: {{ include "takt.name" $ }}-nodes
  {{- /* After all have stopped, none is ready without the others. Updates still go one by one. */}}
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
    rollingUpdate:
      partition: {{ $it.paused | default false | ternary (int $it.replicas) 0 }}
  selector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
  template:
    metadata:
      labels: {{- merge (dict) $selector $it.pod.labels | toYaml | nindent 8 }}
      annotations: {{- merge (dict "checksum/config" (sha256sum $config)) $it.pod.annotations | toYaml | nindent 8 }}
    spec:
      serviceAccountName: {{ include "takt.serviceAccount" $ | quote }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      {{- /* Some more than the drain, for closing the journal and sending its own traces. */}}
      terminationGracePeriodSeconds: {{ add $.Values.rollout.stopDelaySeconds $.Values.rollout.drainSeconds 15 }}
      {{- range $key := list "securityContext" "nodeSelector" "tolerations" "affinity" "priorityClassName" "topologySpreadConstraints" }}
      {{- with get $it.pod $key }}
      {{- dict $key . | toYaml | nindent 6 }}
      {{- end }}
      {{- end }}
      {{- if and $it.certificate (not $it.pod.topologySpreadConstraints) }}
      topologySpreadConstraints:
        {{- range list "topology.kubernetes.io/zone" "kubernetes.io/hostname" }}
        - topologyKey: {{ . }}
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- toYaml $ofRole | nindent 14 }}
        {{- end }}
      {{- end }}
      {{- with $.Values.image.pullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      containers:
        - name: takt
          {{- with $.Values.image }}
          image: "{{ .repository }}{{ if .digest }}@{{ .digest }}{{ else }}:{{ .tag | default $.Chart.AppVersion }}{{ end }}"
          imagePullPolicy: {{ .pullPolicy }}
          {{- end }}
          args: [serve, --config, /etc/takt/takt.yaml, --target, {{ quote $it.target }}]
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            {{- /* Empty where Kubernetes does not copy this label from the node. */}}
            - name: ZONE
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } }
            {{- if $it.certificate }}
            {{- /* Not in the file: a pod with an older image reads the new file when it restarts, and would reject the key. */}}
            - name: TAKT_CONTROL_MEMBERS
              value: "*.{{ include "takt.domain" $ }}"
            {{- end }}
            {{- with $it.pod.env }}{{ toYaml . | nindent 12 }}{{ end }}
          {{- with $it.pod.envFrom }}
          envFrom: {{- toYaml . | nindent 12 }}
          {{- end }}
          ports:
            - { name: http, containerPort: 3200 }
            - { name: grpc, containerPort: 9095 }
            {{- if has $it.target (list "all" "distributor") }}
            - { name: otlp-grpc, containerPort: 4317 }
            - { name: otlp-http, containerPort: 4318 }
            {{- range $.Values.services.otlp.extraPorts }}
            - { name: {{ quote .name }}, containerPort: {{ int .port }}, protocol: {{ .protocol | default "TCP" }} }
            {{- end }}
            {{- end }}
            {{- if $it.certificate }}
            - { name: nodes, containerPort: 9096 }
            {{- end }}
          {{- /* Not by /ready: a restart helps no process that waits for Kafka, reads its journal or was told to drain. */}}
          startupProbe:
            httpGet: { path: /api/status/buildinfo, port: http, scheme: {{ $scheme }} }
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 450
          livenessProbe:
            httpGet: { path: /api/status/buildinfo, port: http, scheme: {{ $scheme }} }
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /ready, port: http, scheme: {{ $scheme }} }
            {{- /* Not `minReadySeconds`, which evictions ignore, as do parallel StatefulSets of older Kubernetes. */}}
            initialDelaySeconds: {{ empty $it.certificate | ternary 0 (int $.Values.rollout.readyDelaySeconds) }}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 3
          lifecycle:
            preStop:
              sleep: { seconds: {{ int $.Values.rollout.stopDelaySeconds }} }
          terminationMessagePolicy: FallbackToLogsOnError
          {{- with $it.pod.resources }}
          resources: {{- toYaml . | nindent 12 }}
          {{- end }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: config, mountPath: /etc/takt, readOnly: true }
            - { name: data, mountPath: /var/lib/takt }
            {{- if $hasToken }}
            - { name: admin, mountPath: /etc/takt-admin, readOnly: true }
            {{- end }}
            {{- if $it.certificate }}
            - { name: tls, mountPath: /etc/takt-tls, readOnly: true }
            {{- end }}
            {{- with $it.pod.volumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      volumes:
        - name: config
          configMap: { name: {{ include "takt.name" $ }}-{{ $name }} }
        {{- if not $it.disk }}
        - name: data
          emptyDir: {}
        {{- end }}
        {{- if $hasToken }}
        - name: admin
          secret:
            secretName: {{ quote $.Values.auth.adminTokenSecret }}
            {{- /* Named, so that a Secret without it is an event of the pod. */}}
            items: [{ key: token, path: token }]
        {{- end }}
        {{- with $it.certificate }}
        - name: tls
          secret: { secretName: {{ include "takt.tlsSecret" (list $ .) | quote }} }
        {{- end }}
        {{- with $it.pod.volumes }}{{ toYaml . | nindent 8 }}{{ end }}
  {{- with $it.disk }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: {{ . }} } }
        {{- with $.Values.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
  {{- end }}
{{- end }}

{{- $host := printf "$(POD).%s" (include "synod.domain" .) -}}
{{- $external := include "synod.kafkaExternalPort" . -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "synod.labels" . | nindent 4 }}
spec:
  serviceName: {{ .Release.Name }}-members
  replicas: {{ .Values.members }}
  # No member is ready without a majority, so they must not wait for each other.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "synod.memberLabels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "synod.memberLabels" . | nindent 8 }}
      annotations: {{ toJson .Values.podAnnotations }}
    spec:
      {{- include "synod.pod" . | nindent 6 }}
      {{- if .Values.onePerMachine }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "synod.memberLabels" . | nindent 18 }}
      {{- end }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "synod.memberLabels" . | nindent 14 }}
      containers:
        - name: synod
          {{- include "synod.container" . | nindent 10 }}
          # They set `members` and `state`. The second one takes precedence once it exists.
          envFrom:
            - configMapRef: {name: {{ .Release.Name }}-members}
            - configMapRef: {name: {{ .Release.Name }}-bootstrapped, optional: true}
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            {{- if $external }}
            - name: INDEX
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
            {{- end }}
            # Kubernetes 1.35 copies this label from the machine. Without it, the zone is empty.
            - name: ZONE
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
            # For `kubectl exec`.
            {{- include "synod.login" . | nindent 12 }}
            {{- range .Values.extraEnv }}
            - {{ toJson . }}
            {{- end }}
          args:
            - start
            - --name=$(POD)
            - --zone=$(ZONE)
            - --data-dir=/data/synod
            - --initial-cluster=$(members)
            - --initial-cluster-state=$(state)
            - --listen-peer-urls=https://0.0.0.0:2380
            - --initial-advertise-peer-urls=https://{{ $host }}:2380
            - --listen-client-urls=https://0.0.0.0:2379
            - --advertise-client-urls=https://{{ $host }}:2379
            {{- range $name, $port := .Values.ports }}
            {{- if $port }}
            - --listen-{{ $name }}-urls=https://0.0.0.0:{{ $port }}
              {{- if and $external (eq $name "kafka") }},https://0.0.0.0:{{ $external }}{{ end }}
            {{- end }}
            {{- end }}
            {{- with .Values.ports.kafka }}
            - --advertise-kafka-urls=https://{{ $host }}:{{ . }}
              {{- if $external }},https://{{ $.Values.kafkaExternal.address }}{{ end }}
            {{- end }}
            - --cert-file=/etc/synod/server.pem
            - --key-file=/etc/synod/server.key
            - --peer-cert-file=/etc/synod/peer.pem
            - --peer-key-file=/etc/synod/peer.key
            - --peer-trusted-ca-file=/etc/synod/peer-ca.pem
            - --root-password-file=/etc/synod/root-password
            - --auto-compaction-retention={{ .Values.history }}
            # This port serves only health checks and metrics.
            - --listen-metrics-urls=http://0.0.0.0:2381
            {{- range .Values.extraArgs }}
            - {{ quote . }}
            {{- end }}
          ports:
            {{- range $name, $port := include "synod.allPorts" . | fromYaml }}
            - {name: {{ $name }}, containerPort: {{ $port }}}
            {{- end }}
            {{- with $external }}
            - {name: kafka-external, containerPort: {{ . }}}
            {{- end }}
          # Allows ten minutes for the replay of the log, and for the other members of a new cluster.
          startupProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 300
          # Needs no quorum, so that the loss of a majority does not restart the others.
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            timeoutSeconds: 5
            failureThreshold: 6
          # Waits until the member has all its replicas and chunks. Rolling updates and evictions wait with it.
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 5
            timeoutSeconds: 5
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: secrets, mountPath: /etc/synod, readOnly: true}
      volumes:
        - name: secrets
          secret: {secretName: {{ include "synod.secret" . | quote }}, defaultMode: 0440}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ quote .Values.storage.size }}}

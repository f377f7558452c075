{{- $port := include "synod.kafkaExternalPort" . }}
{{- $external := .Values.kafkaExternal }}
{{- range $index := until (ternary (int .Values.members) 0 (ne $port "")) }}
---
# Kafka's clients connect to each member, so each has a Service of its own.
apiVersion: v1
kind: Service
metadata:
  name: {{ $.Release.Name }}-{{ $index }}-kafka
  labels: {{- include "synod.labels" $ | nindent 4 }}
  annotations: {{ toJson ($external.annotations | default dict) }}
spec:
  type: {{ $external.serviceType | default "LoadBalancer" }}
  # A member can lead partitions before it is ready.
  publishNotReadyAddresses: true
  selector:
    {{- include "synod.memberLabels" $ | nindent 4 }}
    statefulset.kubernetes.io/pod-name: {{ $.Release.Name }}-{{ $index }}
  ports:
    - name: kafka-external
      port: {{ $port }}
      targetPort: kafka-external
      {{- if eq (toString $external.serviceType) "NodePort" }}
      nodePort: {{ add ($external.firstNodePort | default 30090) $index }}
      {{- end }}
{{- end }}

apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "synod.labels" . | nindent 4 }}
spec:
  # Also with five copies, so that a member may fail during maintenance.
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "synod.memberLabels" . | nindent 6 }}

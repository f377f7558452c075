{{- $members := list }}
{{- range until (int .Values.members) }}
{{- $name := printf "%s-%d" $.Release.Name . }}
{{- $members = append $members (printf "%s=https://%s.%s:2380" $name $name (include "synod.domain" $)) }}
{{- end -}}
# Outside of the pods' template, so that adding a member restarts no other one.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}-members
  labels: {{- include "synod.labels" . | nindent 4 }}
data:
  members: {{ join "," $members | quote }}
  state: {{ ternary "new" "existing" .Values.bootstrap }}

apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "tidings.name" . }}
  labels: {{- include "tidings.labels" . | nindent 4 }}
  {{- if include "tidings.defaultsHaveRelated" . }}
  annotations:
    tidings/default-kinds: basic,related{{ if include "tidings.defaultsHaveCustom" . }},custom{{ end }}
  {{- end }}
data:
  {{- with include "tidings.kubernetesConfig" . }}
  kubernetes.toml: |
    {{- . | nindent 4 }}
  {{- end }}
  tidings.toml: |
    {{- .Values.config | nindent 4 }}

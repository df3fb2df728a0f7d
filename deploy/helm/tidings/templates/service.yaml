{{- $name := include "tidings.name" . }}
# For clients: any server that is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels:
    {{- include "tidings.labels" . | nindent 4 }}
    app.kubernetes.io/component: api
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "tidings.selector" . | nindent 4 }}
  ports:
    - { name: http, port: {{ .Values.service.port }}, targetPort: http }
---
# For the servers, which have to find each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-peers
  labels: {{- include "tidings.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "tidings.selector" . | nindent 4 }}
  ports:
    - { name: http, port: 7480, targetPort: http }
    - { name: peers, port: 7481, targetPort: peers }
{{- with int (.Values.inboxes).port }}
---
# For the senders of webhooks, which need no access to the HTTP API.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-inboxes
  labels:
    {{- include "tidings.labels" $ | nindent 4 }}
    app.kubernetes.io/component: inboxes
spec:
  type: {{ $.Values.inboxes.serviceType | default "ClusterIP" }}
  selector: {{- include "tidings.selector" $ | nindent 4 }}
  ports:
    - { name: inboxes, port: {{ . }}, targetPort: inboxes }
{{- end }}

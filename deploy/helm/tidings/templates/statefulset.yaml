{{- $name := include "tidings.name" . }}
{{- if not (has (int .Values.servers) (list 1 3 5)) }}
{{- fail (printf "servers is %v; use 1, 3 or 5: an even number tolerates no more failures" .Values.servers) }}
{{- end }}
{{- $clientCertificates := include "tidings.clientCertificates" . }}
{{- if and $clientCertificates (not (.Values.tls).secretName) }}
{{- fail "config has http.tls_client_ca, so the readiness probe needs a certificate; set tls.secretName" }}
{{- end }}
{{- $archive := .Values.archive | default dict }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "tidings.labels" . | nindent 4 }}
spec:
  serviceName: {{ $name }}-peers
  replicas: {{ .Values.servers }}
  # No server is ready before all of them have formed the cluster. Updates still replace one after the other.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "tidings.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "tidings.labels" . | nindent 8 }}
        {{- with .Values.podLabels }}{{ toYaml . | nindent 8 }}{{ end }}
      annotations:
        checksum/config: {{ print .Values.config (include "tidings.kubernetesConfig" .) | sha256sum }}
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      {{- if or (.Values.kubernetes).enabled $archive.url }}
      serviceAccountName: {{ $name }}
      {{- end }}
      automountServiceAccountToken: {{ not (not (.Values.kubernetes).enabled) }}
      # Kubernetes would add variables such as TIDINGS_PORT, about which the agent warns.
      enableServiceLinks: false
      # More than http.shutdown_grace and the time for a last snapshot.
      terminationGracePeriodSeconds: 90
      securityContext: {{- toYaml .Values.podSecurityContext | nindent 8 }}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      affinity:
        {{- if .Values.affinity }}
        {{- toYaml .Values.affinity | nindent 8 }}
        {{- else }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "tidings.selector" . | nindent 20 }}
        {{- end }}
      containers:
        - name: tidings
          image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [tidings]
          args: [agent, --config, /etc/tidings]
          env:
            - name: TIDINGS_NODE_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - { name: TIDINGS_SERVER_ENABLED, value: "true" }
            - { name: TIDINGS_SERVER_BOOTSTRAP_EXPECT, value: {{ .Values.servers | quote }} }
            - { name: TIDINGS_PEERS_ADDRESS, value: "0.0.0.0:7481" }
            - { name: TIDINGS_PEERS_ADVERTISE, value: "$(TIDINGS_NODE_NAME).{{ $name }}-peers:7481" }
            - { name: TIDINGS_PEERS_JOIN, value: {{ include "tidings.join" . | quote }} }
            - { name: TIDINGS_PEERS_SECRET_FILE, value: /run/secrets/tidings/peers-secret }
            - { name: TIDINGS_HTTP_ADDRESS, value: "0.0.0.0:7480" }
            - { name: TIDINGS_HTTP_TOKEN_FILE, value: /run/secrets/tidings/token }
            - { name: TIDINGS_SERF_BIND, value: "off" }
            - { name: TIDINGS_SERF_RPC_ADDR, value: "off" }
            - { name: TIDINGS_SOCKET_PATHS, value: "off" }
            {{- if (.Values.tls).secretName }}
            - { name: TIDINGS_HTTP_TLS_CERT, value: /run/secrets/tidings-tls/tls.crt }
            - { name: TIDINGS_HTTP_TLS_KEY, value: /run/secrets/tidings-tls/tls.key }
            {{- end }}
            {{- if int (.Values.inboxes).port }}
            - { name: TIDINGS_INBOXES_ADDRESS, value: "0.0.0.0:7490" }
            {{- end }}
            {{- with include "tidings.inboxesUrl" . }}
            - { name: TIDINGS_INBOXES_URL, value: {{ quote . }} }
            {{- end }}
            {{- range $key, $value := pick $archive "url" "endpoint" "region" }}
            {{- if $value }}
            - { name: TIDINGS_ARCHIVE_{{ upper $key }}, value: {{ quote $value }} }
            {{- end }}
            {{- end }}
            {{- range $key, $file := $archive.files }}
            {{- if and $archive.secretName $file }}
            - { name: TIDINGS_ARCHIVE_{{ snakecase $key | upper }}_FILE, value: /run/secrets/tidings-archive/{{ $file }} }
            {{- end }}
            {{- end }}
            # For `kubectl exec … -- tidings server list`.
            - { name: TIDINGS_TOKEN_FILE, value: /run/secrets/tidings/token }
            {{- if (.Values.tls).secretName }}
            - { name: TIDINGS_ADDR, value: "https://127.0.0.1:7480" }
            - { name: TIDINGS_TLS_SERVER_NAME, value: {{ $name }} }
            {{- with (.Values.tls).caKey }}
            - { name: TIDINGS_CACERT, value: /run/secrets/tidings-tls/{{ . }} }
            {{- end }}
            {{- end }}
            {{- if $clientCertificates }}
            - { name: TIDINGS_CLIENT_CERT, value: /run/secrets/tidings-tls/tls.crt }
            - { name: TIDINGS_CLIENT_KEY, value: /run/secrets/tidings-tls/tls.key }
            {{- end }}
          ports:
            - { name: http, containerPort: 7480 }
            - { name: peers, containerPort: 7481 }
            {{- if int (.Values.inboxes).port }}
            - { name: inboxes, containerPort: 7490 }
            {{- end }}
          # The agent listens only after it has recovered its data.
          startupProbe:
            {{- include "tidings.liveProbe" . | nindent 12 }}
            periodSeconds: 5
            failureThreshold: {{ mul .Values.startupMinutes 12 }}
          livenessProbe:
            {{- include "tidings.liveProbe" . | nindent 12 }}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            {{- if $clientCertificates }}
            exec: { command: [tidings, status, --ready] }
            {{- else }}
            httpGet: { path: /v1/health/ready, port: http, scheme: {{ include "tidings.scheme" . | upper }} }
            {{- end }}
            periodSeconds: 5
            timeoutSeconds: 3
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/tidings }
            - { name: config, mountPath: /etc/tidings, readOnly: true }
            - { name: secrets, mountPath: /run/secrets/tidings, readOnly: true }
            {{- if (.Values.tls).secretName }}
            - { name: tls, mountPath: /run/secrets/tidings-tls, readOnly: true }
            {{- end }}
            {{- if $archive.secretName }}
            - { name: archive, mountPath: /run/secrets/tidings-archive, readOnly: true }
            {{- end }}
      volumes:
        - name: config
          configMap: { name: {{ $name }} }
        - name: secrets
          secret: { secretName: {{ include "tidings.secret" . }}, defaultMode: 0440 }
        {{- with (.Values.tls).secretName }}
        - name: tls
          secret: { secretName: {{ . }}, defaultMode: 0440 }
        {{- end }}
        {{- with $archive.secretName }}
        - name: archive
          secret: { secretName: {{ . }}, defaultMode: 0440 }
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources: { requests: { storage: {{ .Values.storage.size }} } }

{{- /*
A StatefulSet with a name of over 52 characters cannot create Pods: their label controller-revision-hash would be too
long. The name of a Service begins with a letter, and has no dots. The digest keeps changed names of releases apart.
*/}}
{{- define "tidings.name" -}}
{{- $name := ternary .Release.Name (printf "%s-%s" .Release.Name .Chart.Name) (contains .Chart.Name .Release.Name) }}
{{- if regexMatch "^[a-z][a-z0-9-]{0,51}$" $name }}{{ $name }}
{{- else }}
{{- $start := regexReplaceAll "^([0-9])" (replace "." "-" $name) "tidings-${1}" }}
{{- printf "%s-%s" (trunc 43 $start | trimAll "-") (sha256sum .Release.Name | trunc 8) }}
{{- end }}
{{- end }}

{{- define "tidings.selector" -}}
app.kubernetes.io/name: {{ .Chart.Name }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "tidings.labels" -}}
{{ include "tidings.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version }}
{{- end }}

{{- define "tidings.secret" -}}
{{ .Values.existingSecret | default (include "tidings.name" .) }}
{{- end }}

{{- /* The peer addresses of all servers, whose names exist before the servers are ready. */}}
{{- define "tidings.join" -}}
{{- $name := include "tidings.name" . -}}
{{- range $number := until (int .Values.servers) }}{{ if $number }} {{ end }}{{ $name }}-{{ $number }}.{{ $name }}-peers:7481{{ end }}
{{- end }}

{{- /* The names of the settings that `config` turns on, such as http.tls_cert, each between spaces. */}}
{{- define "tidings.settings" -}}
{{- $section := "" }}
{{- range $line := splitList "\n" .Values.config }}
{{- $line = regexReplaceAll "\\s|#.*" $line "" }}
{{- if regexMatch `^\[[a-z_.]+\]$` $line }}{{ $section = printf "%s." (trimAll "[]" $line) }}
{{- else if not (regexMatch `=["']off["']$` $line) }} {{ $section }}{{ regexFind "^[a-z_.]+" $line }} {{ end }}
{{- end }}
{{- end }}

{{- /* The scheme of the HTTP API. */}}
{{- define "tidings.scheme" -}}
{{- if or (.Values.tls).secretName (contains " http.tls_cert " (include "tidings.settings" .)) }}https{{ else }}http{{ end }}
{{- end }}

{{- /* How senders reach the inboxes. Empty if `config` sets it, or if they use the address of the HTTP API. */}}
{{- define "tidings.inboxesUrl" -}}
{{- $settings := include "tidings.settings" . }}
{{- if (.Values.inboxes).url }}{{ .Values.inboxes.url }}
{{- else if and (int (.Values.inboxes).port) (not (contains " inboxes.url " $settings)) }}
{{- $scheme := ternary "https" "http" (contains " inboxes.tls_cert " $settings) }}
{{- printf "%s://%s-inboxes.%s:%d" $scheme (include "tidings.name" .) .Release.Namespace (int .Values.inboxes.port) }}
{{- end }}
{{- end }}

{{- /* Not empty if clients need a certificate. */}}
{{- define "tidings.clientCertificates" -}}
{{- if contains " http.tls_client_ca " (include "tidings.settings" .) }}true{{ end }}
{{- end }}

{{- /* How a probe checks that the agent responds. The kubelet has no client certificate. */}}
{{- define "tidings.liveProbe" -}}
{{- if include "tidings.clientCertificates" . -}}
tcpSocket: { port: http }
{{- else -}}
httpGet: { path: /v1/health/live, port: http, scheme: {{ include "tidings.scheme" . | upper }} }
{{- end }}
{{- end }}

{{- /* The value of kubernetes.kinds, as JSON. */}}
{{- define "tidings.kinds" -}}
{{- $kinds := .Values.kubernetes.kinds | default (list "defaults") }}
{{- if .Values.kubernetes.secrets }}{{ $kinds = append $kinds "secrets" | uniq }}{{ end }}
{{- toJson $kinds }}
{{- end }}

{{- /*
Not empty if `defaults` includes the related kinds. It does not for a release that followed the cluster with an earlier
chart: its timeline keeps its kinds, so an upgrade must not extend its role. The ConfigMap records the answer.
*/}}
{{- define "tidings.defaultsHaveRelated" -}}
{{- $existing := lookup "v1" "ConfigMap" .Release.Namespace (include "tidings.name" .) | default dict }}
{{- if or (not (dig "data" "kubernetes.toml" "" $existing)) (dig "metadata" "annotations" "tidings/default-kinds" "" $existing) }}true{{ end }}
{{- end }}

{{- /* The same for the custom kinds. */}}
{{- define "tidings.defaultsHaveCustom" -}}
{{- $existing := lookup "v1" "ConfigMap" .Release.Namespace (include "tidings.name" .) | default dict }}
{{- if or (not (dig "data" "kubernetes.toml" "" $existing)) (contains "custom" (dig "metadata" "annotations" "tidings/default-kinds" "" $existing)) }}true{{ end }}
{{- end }}

{{- /* The kinds of `custom` that are known in advance. */}}
{{- define "tidings.customKinds" -}}
rollouts.argoproj.io cronworkflows.argoproj.io certificates.cert-manager.io issuers.cert-manager.io
clusterissuers.cert-manager.io clusters.postgresql.cnpg.io externalsecrets.external-secrets.io
secretstores.external-secrets.io clustersecretstores.external-secrets.io nodepools.karpenter.sh scaledobjects.keda.sh
scaledjobs.keda.sh services.serving.knative.dev configurations.serving.knative.dev revisions.serving.knative.dev
kafkas.kafka.strimzi.io kafkaconnects.kafka.strimzi.io kafkaconnectors.kafka.strimzi.io kafkanodepools.kafka.strimzi.io
strimzipodsets.core.strimzi.io
{{- end }}

{{- /* The kinds of `related` that have a namespace, and the others. */}}
{{- define "tidings.relatedKinds" -}}
configmaps services endpointslices.discovery.k8s.io networkpolicies.networking.k8s.io ingresses.networking.k8s.io
horizontalpodautoscalers.autoscaling resourcequotas limitranges persistentvolumeclaims serviceaccounts
roles.rbac.authorization.k8s.io rolebindings.rbac.authorization.k8s.io gateways.gateway.networking.k8s.io
httproutes.gateway.networking.k8s.io grpcroutes.gateway.networking.k8s.io tlsroutes.gateway.networking.k8s.io
tcproutes.gateway.networking.k8s.io udproutes.gateway.networking.k8s.io referencegrants.gateway.networking.k8s.io
helmcharts.helm.cattle.io helmchartconfigs.helm.cattle.io helmreleases.helm.toolkit.fluxcd.io
kustomizations.kustomize.toolkit.fluxcd.io gitrepositories.source.toolkit.fluxcd.io
ocirepositories.source.toolkit.fluxcd.io helmrepositories.source.toolkit.fluxcd.io applications.argoproj.io
applicationsets.argoproj.io peerauthentications.security.istio.io authorizationpolicies.security.istio.io
virtualservices.networking.istio.io destinationrules.networking.istio.io schedules.chaos-mesh.org
podchaos.chaos-mesh.org networkchaos.chaos-mesh.org stresschaos.chaos-mesh.org httpchaos.chaos-mesh.org
iochaos.chaos-mesh.org dnschaos.chaos-mesh.org timechaos.chaos-mesh.org jvmchaos.chaos-mesh.org
kernelchaos.chaos-mesh.org blockchaos.chaos-mesh.org workflows.chaos-mesh.org
{{- end }}
{{- define "tidings.relatedClusterKinds" -}}
persistentvolumes storageclasses.storage.k8s.io priorityclasses.scheduling.k8s.io clusterroles.rbac.authorization.k8s.io
clusterrolebindings.rbac.authorization.k8s.io validatingwebhookconfigurations.admissionregistration.k8s.io
mutatingwebhookconfigurations.admissionregistration.k8s.io
{{- end }}

{{- /* The settings that must agree with the role. Empty if the cluster is not followed. */}}
{{- define "tidings.kubernetesConfig" -}}
{{- if (.Values.kubernetes).enabled -}}
[kubernetes]
enabled = true
namespaces = {{ .Values.kubernetes.namespaces | default list | toStrings | toJson }}
kinds = {{ include "tidings.kinds" . }}
{{- if .Values.kubernetes.lastLines }}
last_lines = true
{{- end }}
{{- end }}
{{- end }}

{{- /* The rules of the role: to list and watch the followed kinds. */}}
{{- define "tidings.rules" -}}
{{- $values := .Values.kubernetes }}
{{- $words := include "tidings.kinds" . | fromJsonArray }}
{{- $kinds := without $words "defaults" "basic" "related" "custom" }}
{{- if or (has "defaults" $words) (has "basic" $words) }}
{{- $kinds = concat $kinds (splitList " " "events pods deployments.apps replicasets.apps statefulsets.apps daemonsets.apps jobs.batch cronjobs.batch") }}
{{- if not $values.namespaces }}{{ $kinds = concat $kinds (list "nodes" "namespaces") }}{{ end }}
{{- end }}
{{- if or (has "related" $words) (and (has "defaults" $words) (include "tidings.defaultsHaveRelated" .)) }}
{{- $kinds = concat $kinds (regexSplit `\s` (include "tidings.relatedKinds" .) -1) }}
{{- if not $values.namespaces }}{{ $kinds = concat $kinds (regexSplit `\s` (include "tidings.relatedClusterKinds" .) -1) }}{{ end }}
{{- end }}
{{- if or (has "custom" $words) (and (has "defaults" $words) (include "tidings.defaultsHaveCustom" .)) }}
{{- $kinds = concat $kinds (regexSplit `\s` (include "tidings.customKinds" .) -1) }}
{{- end }}
{{- $core := "configmaps endpoints events limitranges namespaces nodes persistentvolumeclaims persistentvolumes pods podtemplates replicationcontrollers resourcequotas secrets serviceaccounts services" }}
{{- $groups := dict }}
{{- range $kind := uniq $kinds }}
{{- if not (or (has $kind (splitList " " $core)) (regexMatch `^[a-z0-9-]+(\.[a-z0-9-]+)+$` $kind)) }}
{{- fail (printf "kubernetes.kinds has %q; a role needs the name that `kubectl api-resources -o name` prints, such as ingresses.networking.k8s.io" $kind) }}
{{- end }}
{{- /* The follower reads Events in the core group. */}}
{{- if eq $kind "events.events.k8s.io" }}{{ $kind = "events" }}{{ end }}
{{- $parts := splitList "." $kind }}
{{- $group := join "." (rest $parts) }}
{{- $_ := set $groups $group (append (get $groups $group | default list) (first $parts)) }}
{{- end }}
{{- range $group, $resources := $groups }}
- apiGroups: [{{ quote $group }}]
  resources: {{ sortAlpha $resources | toJson }}
  verbs: [list, watch]
{{- end }}
{{- if $values.lastLines }}
- apiGroups: [""]
  resources: [pods/log]
  verbs: [get]
{{- end }}
{{- if not $values.namespaces }}
# Its UID reveals that the cluster was recreated.
- apiGroups: [""]
  resources: [namespaces]
  resourceNames: [kube-system]
  verbs: [get]
{{- end }}
{{- end }}

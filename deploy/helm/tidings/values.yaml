# Expects an image with the program `tidings` in its PATH, as the repository's Dockerfile or `cargo xtask dist` builds it.
# Push it to a registry that the nodes can reach.
image:
  repository: tidings
  tag: ""                  # the version of the chart's program
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Number of servers: 1, 3 or 5. Three tolerate the failure of one, five of two. To add servers later, raise it by two.
servers: 3

# Secret with the keys `token` (for clients) and `peers-secret` (for servers), each at least 16 characters. If empty,
# the chart creates one with random values and keeps it. Name your own if you render the chart without access to the
# cluster, as Argo CD does: the values would change each time.
existingSecret: ""

# TLS for the HTTP API. Probes, `kubectl exec` and the ServiceMonitor then use HTTPS too.
# To require certificates of clients too, add this to `config`; tls.crt must then be valid as a
# client certificate, because the readiness probe uses it:
#   [http]
#   tls_client_ca = "/run/secrets/tidings-tls/ca.crt"
tls:
  # Secret with the keys tls.crt and tls.key, as cert-manager creates it. The certificate needs the DNS name of the
  # service, such as `tidings`, and those of the servers, such as `tidings-0.tidings-peers`.
  secretName: ""
  # Key of the authority's certificate in that secret. Empty for an authority that the system trusts.
  caKey: ca.crt

# Follow the cluster in which tidings runs. Further settings, such as label_selector, go under [kubernetes] in `config`.
kubernetes:
  # If false, tidings gets no access to the API server.
  enabled: true
  # If empty, a ClusterRole covers all namespaces. Otherwise each of these gets a Role, which cannot cover Nodes and other
  # kinds without a namespace.
  namespaces: []
  # Names as `kubectl api-resources -o name` prints them, such as certificates.cert-manager.io, and these words:
  #   basic     Events, workloads, Pods, Nodes and Namespaces
  #   related   ConfigMaps, Services, policies, roles, and further kinds that can break a workload
  #   custom    the resources of well-known operators, such as Argo Rollouts and cert-manager
  #   defaults  all three; a release that followed the cluster with an earlier chart keeps the sets that it had
  kinds: [defaults]
  # Whether to follow Secrets too, so that a rotated credential can be named as a cause. tidings stores only digests of
  # their values, but its service account can read them.
  secrets: false
  # Whether to publish the last lines of containers that fail. The role then permits reading the logs of all its Pods.
  lastLines: false
  # Whether the chart creates the role and its binding. The service account has the name of the StatefulSet.
  createRole: true

storage:
  size: 20Gi               # retention.bytes, the log, two snapshots of the state, and the archive's cache and backlog
  className: ""            # the cluster's default

# Keep older history in S3-compatible storage. Further settings, such as retention_age, go under [archive] in `config`.
archive:
  url: ""                  # s3://BUCKET/PREFIX
  endpoint: ""             # AWS
  region: ""
  # Secret with the files below. Without it, the servers use the identity of their service account.
  secretName: ""
  # The keys of these files in the secret. An empty one is not used.
  files:
    credentials: credentials   # archive.credentials_file; a new key needs no restart
    snapshotKey: ""            # archive.snapshot_key_file
    ca: ""                     # archive.ca_file

serviceAccount:
  # For example eks.amazonaws.com/role-arn, the role that may use the archive. EKS Pod Identity needs none.
  annotations: {}

# Further settings, as in tidings.toml.
config: |
  [retention]
  bytes = "8GiB"
  age = "7d"

resources:
  requests: { cpu: 250m, memory: 512Mi }
  limits: { memory: 2Gi }

# Longest time for reading the log, and with store.verify_on_start = "all" the whole history, at a start.
startupMinutes: 60

service:
  type: ClusterIP
  port: 7480

# A port that serves only inboxes, with a Service of its own, such as `tidings-inboxes`. It does not use `tls`: put an
# Ingress with TLS in front of it, or set tls_cert and tls_key under [inboxes] in `config`.
inboxes:
  port: 0                  # the Service's port, such as 7490; 0 turns it off
  url: ""                  # how senders reach the inboxes, such as https://hooks.example; by default, the Service's name
  serviceType: ClusterIP   # senders outside the cluster need another type or an Ingress, and `url`

podDisruptionBudget:
  enabled: true

# Needs the Prometheus Operator. Alert rules and a dashboard are in deploy/monitoring.
serviceMonitor:
  enabled: false
  interval: 30s
  labels: {}

podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
priorityClassName: ""
# If empty, the servers run on different nodes where possible.
affinity: {}

podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }

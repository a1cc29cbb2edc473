# See docs/operations/kubernetes.md.

# For a parent chart that lists this one with `condition: rollcall.enabled`.
enabled: true

image:
  repository: rollcall
  # Defaults to the chart's appVersion.
  tag: ''
  pullPolicy: IfNotPresent
  # For example, [{ name: registry }].
  pullSecrets: []

# 3, 5 or 7. With 0, the chart installs only the agent or the mirror, for a cluster that runs elsewhere.
voters: 3
# Further members, which serve clients and do not vote. The cluster decides which pods vote.
learners: 0

clusterDomain: cluster.local

# The chart generates a CA and a certificate, unless you set existingSecret or certManager.
tls:
  # A Secret with ca.crt, tls.crt and tls.key.
  existingSecret: ''
  certManager: false
  # With certManager, an existing issuer instead of a dedicated CA: { kind: Issuer, name: corp }.
  issuerRef: {}
  # Further DNS names and IP addresses for the certificate, such as those of a load balancer.
  extraHosts: []

adminToken:
  # A Secret with the key `token`. By default, the chart generates one.
  existingSecret: ''

# Adds the issuer `k8s`, so that pods authenticate with their service account tokens.
serviceAccountIssuer:
  enabled: true

# These apply to all pods but the agents. The user is the image's, 10001, unless you set runAsUser.
podSecurityContext:
  runAsNonRoot: true
  # Gives the pod access to its volumes. Use null where the platform assigns it, as OpenShift does.
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
containerSecurityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }

storage:
  size: 10Gi
  # Defaults to the cluster's default storage class.
  className: ''

# Each member writes backups to a second volume.
backups:
  enabled: false
  every: 1h
  keep: 24
  size: 10Gi
  className: ''

members:
  # Use '::' for IPv6-only pods.
  listen: 0.0.0.0
  # Members spread over nodes and zones where they can. With true, a pod stays pending until a node
  # without a member is free.
  requireSeparateNodes: false
  # An upgrade replaces only the pods with this ordinal or a higher one.
  updatePartition: 0
  resources:
    requests: { cpu: 500m, memory: 512Mi }
    limits: { memory: 2Gi }
  nodeSelector: {}
  tolerations: []
  priorityClassName: ''
  podLabels: {}
  podAnnotations: {}
  # Every flag of `rollcall serve` has a variable: [{ name: ROLLCALL_CONSUL, value: 'true' }].
  extraEnv: []
  # Further client ports of the Service and the NetworkPolicy: [{ name: consul, port: 8500 }].
  extraPorts: []
  extraVolumes: []
  extraVolumeMounts: []

# The pods of the hooks and of `helm test`.
jobs:
  podLabels: {}
  podAnnotations: {}

# A Service for clients outside Kubernetes. Add its name or address to tls.extraHosts.
externalService:
  enabled: false
  # LoadBalancer or NodePort.
  type: LoadBalancer
  # Most clouds create a public load balancer unless an annotation asks for an internal one.
  annotations: {}
  # `clients` (8655), `http` (8657), or names from members.extraPorts.
  ports: [clients]
  # The clients' networks, which the load balancer and the NetworkPolicy admit: [10.0.0.0/16].
  sourceRanges: []
  # With Cluster, members see a node's address instead of the client's.
  externalTrafficPolicy: Local

# Restricts ingress to the members. Each list holds NetworkPolicy peers; an empty one admits none.
networkPolicy:
  enabled: false
  # Port 8655 and extraPorts. Agents use the host network, so add an ipBlock for their nodes.
  clients:
    - namespaceSelector:
        matchLabels: { rollcall: client }
  # Port 8657: metrics, the REST API and the web UI.
  http:
    - namespaceSelector:
        matchLabels: { kubernetes.io/metadata.name: monitoring }

# Runs an agent on every node, which needs the Pod Security level `privileged`.
# See docs/guides/containers.md.
agent:
  enabled: false
  image:
    # Required. It does not follow image.tag, so that an upgrade of the members changes no agent.
    tag: ''
  # A node's pods cannot call while its agent is replaced, so by default you choose when. With
  # RollingUpdate, an upgrade replaces the agents.
  updateStrategy: OnDelete
  # A Secret with ca.crt, agent.token and callers.token.
  existingSecret: rollcall-agent
  # The pod networks, which may use the agent: [10.244.0.0/16].
  allowedNetworks: []
  # Defaults to the members of this release.
  endpoints: []
  resources:
    requests: { cpu: 100m, memory: 128Mi }
    limits: { memory: 512Mi }
  podLabels: {}
  podAnnotations:
    # A scale-in would otherwise evict the agent while the pods of its node still call through it.
    cluster-autoscaler.kubernetes.io/enable-ds-eviction: 'false'
  extraEnv: []

# Registers the pods of Kubernetes Services. See docs/compatibility/mirror.md.
mirror:
  enabled: false
  # The namespace whose Services are copied as NAME. By default, all are, as NAME.NAMESPACE.
  namespace: ''
  # The copies' ID prefix and `mirrored-from` tag. Each Kubernetes cluster needs its own.
  as: k8s
  # A Secret with ca.crt and mirror.token.
  existingSecret: rollcall-mirror
  # Defaults to the members of this release.
  endpoints: []
  resources:
    requests: { cpu: 50m, memory: 128Mi }
    limits: { memory: 512Mi }
  podLabels: {}
  podAnnotations: {}

# Resources of the Prometheus Operator.
prometheus:
  # Scrapes the members and the agents.
  podMonitor: false
  # A Secret whose key `token` has the role `caller`.
  existingSecret: rollcall-prometheus
  # The text of a rule file: --set-file prometheus.rules=cluster/prometheus/rollcall.rules.yaml
  rules: ''
  # The labels by which your Prometheus selects these resources.
  labels: {}

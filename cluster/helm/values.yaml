# See docs/operations/kubernetes.md.
image:
  repository: rollcall
  # Defaults to the chart's appVersion.
  tag: ''
  pullPolicy: IfNotPresent
  # For example, [{ name: registry }].
  pullSecrets: []

# 3, 5 or 7. With 0, the chart installs only the agent, for a cluster that runs elsewhere.
voters: 3
# Further members, which serve clients and do not vote. The cluster decides which pods vote.
learners: 0

clusterDomain: cluster.local

# The chart generates a CA and a certificate, unless you set existingSecret or certManager.
tls:
  # A Secret with ca.crt, tls.crt and tls.key.
  existingSecret: ''
  certManager: false
  # Further DNS names for the certificate, such as that of a load balancer.
  extraHosts: []

adminToken:
  # A Secret with the key `token`. By default, the chart generates one.
  existingSecret: ''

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
  podAnnotations: {}
  # Every flag of `rollcall serve` has a variable: [{ name: ROLLCALL_CONSUL, value: 'true' }].
  extraEnv: []
  # Further client ports of the Service and the NetworkPolicy: [{ name: consul, port: 8500 }].
  extraPorts: []
  extraVolumes: []
  extraVolumeMounts: []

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
  # A Secret with ca.crt, agent.token and callers.token.
  existingSecret: rollcall-agent
  # The pod networks, which may use the agent: [10.244.0.0/16].
  allowedNetworks: []
  # Defaults to the members of this release.
  endpoints: []
  resources:
    requests: { cpu: 100m, memory: 128Mi }
    limits: { memory: 512Mi }
  extraEnv: []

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

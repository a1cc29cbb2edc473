# Restricts ingress to the members. Probes come from the node, which network plugins always allow.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: rollcall
  labels:
    app.kubernetes.io/name: rollcall
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: rollcall
  policyTypes:
    - Ingress
  ingress:
    # Peer traffic between members.
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: rollcall
      ports:
        - port: members
        - port: clients
    # Applications in namespaces that have this label.
    - from:
        - namespaceSelector:
            matchLabels:
              rollcall: client
      ports:
        - port: clients
    # Prometheus.
    - from:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: monitoring
      ports:
        - port: http

# Production overlay: cert-manager certificates, a NetworkPolicy, and at most one member per node.
# See ../../README.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization

resources:
  - ../base
  - certificate.yaml
  - network.yaml

# The number of members; see "Add or remove members" in ../../README.md. Do not use `kubectl scale`,
# because the next apply would revert the change and remove voters.
replicas:
  - name: rollcall
    count: 3

patches:
  - path: members.yaml

# The members' domain contains their namespace. Set it here and in certificate.yaml.
namespace: rollcall

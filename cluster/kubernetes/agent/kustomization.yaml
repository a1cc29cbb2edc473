# Runs an agent on every node. See docs/guides/containers.md for its ConfigMap and its Secret.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization

resources:
  - daemonset.yaml

images:
  - name: rollcall
    newName: rollcall
    newTag: 0.1.0

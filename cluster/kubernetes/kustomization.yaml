# Deploys the members with certificates created in this directory. See ../README.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization

resources:
  - base

# The number of members; see "Add or remove members" in ../README.md. Do not use `kubectl scale`,
# because the next apply would revert the change and remove voters.
replicas:
  - name: rollcall
    count: 3

# One certificate for all pods.
secretGenerator:
  - name: rollcall-certificate
    files:
      - certs/ca.crt
      - certs/any.crt
      - certs/any.key
    options:
      # Members reload changed files. A new Secret name would restart the pods.
      disableNameSuffixHash: true
      # Lets you apply only the certificate when you renew it.
      labels:
        app.kubernetes.io/component: certificate

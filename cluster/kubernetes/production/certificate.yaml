# A dedicated CA for the cluster. Members trust every member certificate that it issues, so do not
# use it for anything else.
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: rollcall-self-signed
spec:
  selfSigned: {}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: rollcall-ca
spec:
  isCA: true
  commonName: rollcall CA
  secretName: rollcall-ca
  duration: 87600h
  privateKey:
    algorithm: ECDSA
    size: 256
  issuerRef:
    name: rollcall-self-signed
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: rollcall
spec:
  ca:
    secretName: rollcall-ca
---
# One certificate for all pods. Members reload it after a renewal without restarting.
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: rollcall
spec:
  secretName: rollcall-certificate
  duration: 2160h
  renewBefore: 720h
  privateKey:
    algorithm: ECDSA
    size: 256
    rotationPolicy: Always
  usages:
    - digital signature
    - server auth
    - client auth
  # Peers verify this name, which identifies any member of the cluster `rollcall`.
  uris:
    - rollcall://rollcall/member/any
  # Clients verify these names.
  dnsNames:
    - localhost
    - rollcall
    - rollcall.rollcall
    - rollcall.rollcall.svc
    - rollcall.rollcall.svc.cluster.local
    - '*.rollcall-members.rollcall.svc.cluster.local'
  issuerRef:
    name: rollcall

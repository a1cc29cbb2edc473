# Gives each pod a DNS name. Members must resolve each other before any of them is ready.
apiVersion: v1
kind: Service
metadata:
  name: rollcall-members
  labels:
    app.kubernetes.io/name: rollcall
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: rollcall
  ports:
    - name: members
      port: 8656
      targetPort: members
---
# The client Service, rollcall:8655. Clients discover all members from the first one they reach. It
# includes unready pods, because no pod is ready without a quorum, and callers that start then still
# need the last known instance lists.
apiVersion: v1
kind: Service
metadata:
  name: rollcall
  labels:
    app.kubernetes.io/name: rollcall
spec:
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: rollcall
  ports:
    - name: clients
      port: 8655
      targetPort: clients
---
# Allows node drains to evict one member at a time, and none while a member is missing.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: rollcall
  labels:
    app.kubernetes.io/name: rollcall
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: rollcall

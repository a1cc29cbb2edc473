# A service that registers itself with the SDK. See "Connect your pods" in
# docs/operations/kubernetes.md, which has its server. Replace `web` with your service's name.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: web
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
spec:
  replicas: 3
  # An old pod stops only after a new one has been ready, and so registered, for ten seconds. If the
  # new pods cannot register, the rollout fails after five minutes, and all old pods keep serving.
  strategy:
    rollingUpdate: { maxUnavailable: 0, maxSurge: 25% }
  minReadySeconds: 10
  progressDeadlineSeconds: 300
  selector:
    matchLabels: { app: web }
  template:
    metadata:
      labels: { app: web }
    spec:
      serviceAccountName: web
      # Service link variables would be named ROLLCALL_…, and collide with the settings.
      enableServiceLinks: false
      # Covers preStop, the longest drain wait (docs/reference/drain-wait.md) and active requests.
      # The pod ends as soon as its server has drained.
      terminationGracePeriodSeconds: 150
      containers:
        - name: web
          image: registry.example.com/web:1.0.0
          ports:
            - { name: http, containerPort: 8080 }
          env:
            # If the members run in another namespace, use rollcall.NAMESPACE:8655.
            - { name: ROLLCALL_ENDPOINTS, value: "rollcall:8655" }
            - { name: ROLLCALL_CA, value: /var/run/secrets/rollcall/ca.crt }
            - { name: ROLLCALL_TOKEN_FILE, value: /var/run/secrets/rollcall/token }
          # Passes from the first registration on, even while Rollcall is down.
          readinessProbe:
            httpGet: { path: /readyz, port: http }
            periodSeconds: 2
            timeoutSeconds: 2
          # Never depends on Rollcall, whose outage would otherwise restart every pod.
          livenessProbe:
            httpGet: { path: /livez, port: http }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # Delays SIGTERM until Services and ingresses have dropped the pod. The SDK then drains
          # Rollcall's callers. Before Kubernetes 1.30, use `exec: { command: [sleep, "5"] }`.
          lifecycle:
            preStop:
              sleep: { seconds: 5 }
          resources:
            requests: { cpu: 50m, memory: 128Mi }
            limits: { memory: 512Mi }
          # The image must have a numeric USER other than root.
          securityContext:
            runAsNonRoot: true
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
            seccompProfile: { type: RuntimeDefault }
          volumeMounts:
            - { name: rollcall, mountPath: /var/run/secrets/rollcall, readOnly: true }
      volumes:
        - name: rollcall
          projected:
            sources:
              - serviceAccountToken: { path: token, audience: rollcall, expirationSeconds: 3600 }
              - configMap:
                  name: rollcall-ca
                  items: [{ key: ca.crt, path: ca.crt }]

apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: rollcall
  labels:
    app.kubernetes.io/name: rollcall
spec:
  # kustomization.yaml says how many.
  replicas: 3
  serviceName: rollcall-members
  # All at once: founders wait for each other.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: rollcall
  template:
    metadata:
      labels:
        app.kubernetes.io/name: rollcall
    spec:
      # Variables of the service would be called ROLLCALL_…, as settings are.
      enableServiceLinks: false
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: rollcall
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: rollcall
      containers:
        - name: rollcall
          image: rollcall
          # Everybody may do everything until rules are enforced: keep strangers away with a NetworkPolicy.
          # The same for every pod and for good: the first three found the cluster where there is none; whoever else
          # comes with an empty disk joins, and takes the place of the member that had its name.
          args:
            - rollcall
            - serve
            - --name=$(POD)
            - --data-dir=/var/lib/rollcall
            # Everywhere, so that `kubectl port-forward` finds it; `::` where pods have IPv6 alone.
            - --listen=0.0.0.0
            - --advertise=$(POD).$(DOMAIN)
            - --initial-members=rollcall-0=rollcall-0.$(DOMAIN):8656,rollcall-1=rollcall-1.$(DOMAIN):8656,rollcall-2=rollcall-2.$(DOMAIN):8656
            - --join=$(DOMAIN):8656
            - --tls-cert=/etc/rollcall/any.crt
            - --tls-key=/etc/rollcall/any.key
            - --tls-ca=/etc/rollcall/ca.crt
          env:
            - name: POD
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
            - name: DOMAIN
              value: rollcall-members.$(NAMESPACE).svc.cluster.local
            # For `kubectl exec rollcall-0 -- rollcall status`.
            - name: ROLLCALL_ENDPOINTS
              value: $(POD).$(DOMAIN):8655
            - name: ROLLCALL_CA
              value: /etc/rollcall/ca.crt
            - name: UV_THREADPOOL_SIZE
              value: "8"
            - name: MALLOC_ARENA_MAX
              value: "2"
            - name: MALLOC_MMAP_THRESHOLD_
              value: "262144"
            - name: MALLOC_TRIM_THRESHOLD_
              value: "1048576"
          ports:
            - name: clients
              containerPort: 8655
            - name: members
              containerPort: 8656
            - name: http
              containerPort: 8657
          # It may wait for founders, for a majority, or for a large state, and answers after that: a month is no fault.
          startupProbe:
            httpGet:
              path: /livez
              port: http
            periodSeconds: 2
            failureThreshold: 1296000
          # Whether the process answers. Without a majority it does: starting it again would help nobody.
          livenessProbe:
            httpGet:
              path: /livez
              port: http
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # Whether it follows a leader that has a majority. Updates wait for that before they go on to the next pod.
          readinessProbe:
            httpGet:
              path: /readyz
              port: http
            periodSeconds: 2
            timeoutSeconds: 2
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop:
                - ALL
          resources:
            requests:
              cpu: 500m
              memory: 512Mi
            limits:
              memory: 2Gi
          volumeMounts:
            - name: data
              mountPath: /var/lib/rollcall
            - name: certificate
              mountPath: /etc/rollcall
              readOnly: true
      volumes:
        - name: certificate
          secret:
            secretName: rollcall-certificate
            defaultMode: 0440
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes:
          - ReadWriteOnce
        resources:
          requests:
            storage: 10Gi

apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: rollcall
  labels:
    app.kubernetes.io/name: rollcall
spec:
  # The number of replicas is set in kustomization.yaml.
  replicas: 3
  serviceName: rollcall-members
  # Starts all pods together, because the initial members wait for each other to bootstrap.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: rollcall
  template:
    metadata:
      labels:
        app.kubernetes.io/name: rollcall
    spec:
      # Service link variables would be named ROLLCALL_…, and collide with the settings.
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
          # Clients have full access until access control is enforced, so add a NetworkPolicy.
          # Every pod always uses the same settings. The first three bootstrap the cluster if none
          # exists. Any other pod with an empty volume joins, and replaces the member of its name.
          args:
            - rollcall
            - serve
            - --name=$(POD)
            - --data-dir=/var/lib/rollcall
            # Listens on all interfaces for `kubectl port-forward`. Use `::` for IPv6-only pods.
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
          # A starting member may wait for its peers, a quorum or a large state before it responds,
          # so the probe allows a month.
          startupProbe:
            httpGet:
              path: /livez
              port: http
            periodSeconds: 2
            failureThreshold: 1296000
          # Checks that the process responds. It passes without a quorum, which a restart would not
          # restore.
          livenessProbe:
            httpGet:
              path: /livez
              port: http
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # Checks that the member follows a leader with a quorum. Rolling updates wait for this
          # before they replace the next pod.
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

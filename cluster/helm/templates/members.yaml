{{- if .Values.voters }}
{{- $name := include "rollcall.name" . }}
{{- $members := .Values.members }}
{{- $labels := include "rollcall.labels" (list . "member") }}
{{- $replicas := add .Values.voters .Values.learners | int }}
{{- $domain := include "rollcall.domain" . }}
# Members fetch the API server's signing keys with this account's token. It needs no role, because
# Kubernetes binds system:service-account-issuer-discovery to every service account.
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "rollcall.metadata" (list . "" "member") | nindent 2 }}
---
# The first three pods bootstrap a cluster only if every join address reports that it has none. The
# other pods are named, because the Service omits a pending pod, whose volume may hold a cluster.
# The list is not in the pod template, so that adding members restarts no pod.
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "rollcall.metadata" (list . "-members" "member") | nindent 2 }}
data:
  ROLLCALL_JOIN: {{ $domain }}:8656{{ range untilStep 3 $replicas 1 }},{{ $name }}-{{ . }}.{{ $domain }}:8656{{ end }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "rollcall.metadata" (list . "" "member") | nindent 2 }}
spec:
  replicas: {{ $replicas }}
  serviceName: {{ $name }}-members
  updateStrategy:
    type: RollingUpdate
    rollingUpdate:
      partition: {{ $members.updatePartition }}
  # Starts all pods together, because the initial members wait for each other to bootstrap.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{ $labels }}
  template:
    metadata:
      {{- include "rollcall.podMetadata" (list . "member" $members) | nindent 6 }}
    spec:
      {{- include "rollcall.pod" . | nindent 6 }}
      serviceAccountName: {{ $name }}
      automountServiceAccountToken: {{ .Values.serviceAccountIssuer.enabled }}
      terminationGracePeriodSeconds: 30
      {{- with $members.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      # Not a second spread constraint: the scheduler would ignore both on nodes without a zone label.
      affinity:
        podAntiAffinity:
          {{- if $members.requireSeparateNodes }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{ $labels }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{ $labels }}
          {{- end }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{ $labels }}
      containers:
        - name: rollcall
          {{- include "rollcall.container" . | nindent 10 }}
          # Every pod always uses the same settings. The first three bootstrap the cluster if none
          # exists. Any other pod with an empty volume joins, and replaces the member of its name.
          args:
            - rollcall
            - serve
            - --name=$(POD)
            - --data-dir=/var/lib/rollcall
            # Listens on all interfaces for `kubectl port-forward`.
            - "--listen={{ $members.listen }}"
            - --advertise=$(POD).$(DOMAIN)
            - --initial-members={{ $name }}-0={{ $name }}-0.$(DOMAIN):8656,{{ $name }}-1={{ $name }}-1.$(DOMAIN):8656,{{ $name }}-2={{ $name }}-2.$(DOMAIN):8656
            - --tls-cert=/etc/rollcall/tls.crt
            - --tls-key=/etc/rollcall/tls.key
            - --tls-ca=/etc/rollcall/ca.crt
            - --initial-admin-token-file=/etc/rollcall/admin.token
          envFrom:
            - configMapRef: { name: {{ $name }}-members }
          env:
            - name: POD
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: DOMAIN
              value: {{ $domain }}
            # For `kubectl exec rollcall-0 -- rollcall status`.
            - name: ROLLCALL_ENDPOINTS
              value: $(POD).$(DOMAIN):8655
            - name: ROLLCALL_CA
              value: /etc/rollcall/ca.crt
            - name: ROLLCALL_TOKEN_FILE
              value: /etc/rollcall/admin.token
            - name: UV_THREADPOOL_SIZE
              value: "8"
            - name: MALLOC_ARENA_MAX
              value: "2"
            - name: MALLOC_MMAP_THRESHOLD_
              value: "262144"
            - name: MALLOC_TRIM_THRESHOLD_
              value: "1048576"
            {{- if .Values.backups.enabled }}
            - name: ROLLCALL_BACKUP_DIR
              value: /var/backups/rollcall
            - name: ROLLCALL_BACKUP_EVERY
              value: {{ quote .Values.backups.every }}
            - name: ROLLCALL_BACKUP_KEEP
              value: {{ quote .Values.backups.keep }}
            {{- end }}
            {{- range $members.extraEnv }}
            - {{ toJson . }}
            {{- end }}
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
          resources: {{ toJson $members.resources }}
          volumeMounts:
            - name: data
              mountPath: /var/lib/rollcall
            - name: credentials
              mountPath: /etc/rollcall
              readOnly: true
            {{- if .Values.backups.enabled }}
            - name: backups
              mountPath: /var/backups/rollcall
            {{- end }}
            {{- range $members.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
      volumes:
        - name: credentials
          projected:
            defaultMode: 288 # 0440
            sources:
              - secret:
                  name: {{ include "rollcall.tlsSecret" . }}
                  items:
                    - { key: ca.crt, path: ca.crt }
                    - { key: tls.crt, path: tls.crt }
                    - { key: tls.key, path: tls.key }
              - secret:
                  name: {{ include "rollcall.adminSecret" . }}
                  items:
                    - { key: token, path: admin.token }
        {{- range $members.extraVolumes }}
        - {{ toJson . }}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        {{- include "rollcall.claim" .Values.storage | nindent 8 }}
    {{- if .Values.backups.enabled }}
    - metadata:
        name: backups
      spec:
        {{- include "rollcall.claim" .Values.backups | nindent 8 }}
    {{- end }}
{{- end }}

{{- if .Values.mirror.enabled }}
{{- $name := include "rollcall.name" . }}
{{- $mirror := .Values.mirror }}
{{- $labels := include "rollcall.labels" (list . "mirror") }}
{{- $role := ternary "ClusterRole" "Role" (empty $mirror.namespace) }}
{{- /* The role is outside the release's namespace, so its name includes that namespace. */}}
{{- $roleMetadata := dict "name" (print $name "-mirror:" .Release.Namespace) "labels" (fromJson $labels) }}
{{- with $mirror.namespace }}
{{- $_ := set $roleMetadata "namespace" . }}
{{- end }}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "rollcall.metadata" (list . "-mirror" "mirror") | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $role }}
metadata: {{ toJson $roleMetadata }}
rules:
  - { apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [get, list, watch] }
  - { apiGroups: [""], resources: [services], verbs: [list] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $role }}Binding
metadata: {{ toJson $roleMetadata }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: {{ $role }}, name: {{ quote $roleMetadata.name }} }
subjects:
  - { kind: ServiceAccount, name: {{ $name }}-mirror, namespace: {{ quote .Release.Namespace }} }
---
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "rollcall.metadata" (list . "-mirror" "mirror") | nindent 2 }}
spec:
  # The second is a standby. Kubernetes takes longer to replace the pod of a lost node than the two
  # minutes for which the copies outlast their mirror.
  replicas: 2
  # Stops a rolling update if the new mirror crashes soon after its start.
  minReadySeconds: 10
  selector:
    matchLabels: {{ $labels }}
  template:
    metadata:
      {{- include "rollcall.podMetadata" (list . "mirror" $mirror) | nindent 6 }}
    spec:
      {{- include "rollcall.pod" . | nindent 6 }}
      serviceAccountName: {{ $name }}-mirror
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{ $labels }}
      containers:
        - name: mirror
          {{- include "rollcall.container" . | nindent 10 }}
          args:
            - rollcall
            - mirror
            - kubernetes://kubernetes.default.svc:443/{{ $mirror.namespace }}
            - --as={{ $mirror.as }}
          env:
            - name: ROLLCALL_ENDPOINTS
              value: {{ join "," $mirror.endpoints | default (print $name ":8655") | quote }}
            - { name: ROLLCALL_CA, value: /etc/rollcall/ca.crt }
            - { name: ROLLCALL_TOKEN_FILE, value: /etc/rollcall/mirror.token }
          resources: {{ toJson $mirror.resources }}
          volumeMounts:
            - { name: credentials, mountPath: /etc/rollcall, readOnly: true }
      volumes:
        - name: credentials
          secret:
            secretName: {{ $mirror.existingSecret }}
            defaultMode: 288 # 0440
{{- end }}

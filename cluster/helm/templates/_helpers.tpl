{{/*
The prefix of all resource names. A name that is too long for its suffixes, or is invalid for a
Service, is shortened, and a hash keeps it distinct.
*/}}
{{- define "rollcall.name" -}}
{{- $name := ternary .Release.Name (print .Release.Name "-rollcall") (contains "rollcall" .Release.Name) -}}
{{- if regexMatch "^[a-z][a-z0-9-]{0,39}$" $name -}}
{{ $name }}
{{- else -}}
rollcall-{{ .Release.Name | replace "." "-" | trunc 22 }}-{{ sha256sum .Release.Name | trunc 8 }}
{{- end -}}
{{- end }}

{{- define "rollcall.domain" -}}
{{ include "rollcall.name" . }}-members.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "rollcall.tlsSecret" -}}
{{ .Values.tls.existingSecret | default (print (include "rollcall.name" .) "-tls") }}
{{- end }}

{{- define "rollcall.adminSecret" -}}
{{ .Values.adminToken.existingSecret | default (print (include "rollcall.name" .) "-admin") }}
{{- end }}

{{/* The certificate's host names, as JSON. The wildcard covers members that are added later. */}}
{{- define "rollcall.hosts" -}}
{{- $name := include "rollcall.name" . -}}
{{- $service := print $name "." .Release.Namespace -}}
{{- $hosts := list "localhost" $name $service (print $service ".svc") (print $service ".svc." .Values.clusterDomain) -}}
{{ concat $hosts (list (print "*." (include "rollcall.domain" .))) .Values.tls.extraHosts | toJson }}
{{- end }}

{{/* The labels of a component, as JSON. Takes the root context and the component. */}}
{{- define "rollcall.labels" -}}
{{ dict "app.kubernetes.io/name" "rollcall" "app.kubernetes.io/instance" (first .).Release.Name "app.kubernetes.io/component" (last .) | toJson }}
{{- end }}

{{/* Takes the root context, the suffix of the name, and the component. */}}
{{- define "rollcall.metadata" -}}
name: {{ include "rollcall.name" (first .) }}{{ index . 1 }}
namespace: {{ (first .).Release.Namespace | quote }}
labels: {{ include "rollcall.labels" . }}
{{- end }}

{{- define "rollcall.image" -}}
image: {{ print .Values.image.repository ":" (.Values.image.tag | default .Chart.AppVersion) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
{{- end }}

{{/* The pod settings that members, Jobs and the test share. */}}
{{- define "rollcall.pod" -}}
# Service link variables would be named ROLLCALL_…, and collide with the settings.
enableServiceLinks: false
imagePullSecrets: {{ toJson .Values.image.pullSecrets }}
nodeSelector: {{ toJson .Values.members.nodeSelector }}
tolerations: {{ toJson .Values.members.tolerations }}
securityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
{{- end }}

{{- define "rollcall.container" -}}
{{ include "rollcall.image" . }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
{{- end }}

{{- define "rollcall.jobResources" -}}
resources:
  requests: { cpu: 50m, memory: 128Mi }
  limits: { memory: 512Mi }
{{- end }}

{{/*
The client addresses of the first pods, for the CLI. It tries each endpoint once, and the client
Service also routes to members that are down.
*/}}
{{- define "rollcall.jobEndpoints" -}}
{{- range until (int (max 1 .Values.voters)) -}}
{{ if . }},{{ end }}{{ include "rollcall.name" $ }}-{{ . }}.{{ include "rollcall.domain" $ }}:8655
{{- end }}
{{- end }}

{{/* A pod that runs a shell command as the administrator. Takes the root context and the command. */}}
{{- define "rollcall.adminPod" -}}
{{- $root := first . -}}
{{ include "rollcall.pod" $root }}
automountServiceAccountToken: false
restartPolicy: Never
containers:
  - name: rollcall
    {{- include "rollcall.container" $root | nindent 4 }}
    {{- include "rollcall.jobResources" $root | nindent 4 }}
    args: [sh, -c, {{ last . | quote }}]
    env:
      - { name: ROLLCALL_ENDPOINTS, value: "{{ include "rollcall.jobEndpoints" $root }}" }
      - { name: ROLLCALL_CA, value: /etc/rollcall/ca.crt }
      - { name: ROLLCALL_TOKEN_FILE, value: /etc/rollcall/token }
    volumeMounts:
      - { name: credentials, mountPath: /etc/rollcall, readOnly: true }
volumes:
  - name: credentials
    projected:
      defaultMode: 288 # 0440
      sources:
        - secret:
            name: {{ include "rollcall.tlsSecret" $root }}
            items: [{ key: ca.crt, path: ca.crt }]
        - secret:
            name: {{ include "rollcall.adminSecret" $root }}
            items: [{ key: token, path: token }]
{{- end }}

{{/* A volume claim's spec. Takes `storage` or `backups`. */}}
{{- define "rollcall.claim" -}}
accessModes: [ReadWriteOnce]
{{- with .className }}
storageClassName: {{ quote . }}
{{- end }}
resources:
  requests:
    storage: {{ .size }}
{{- end }}

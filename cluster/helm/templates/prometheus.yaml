{{- $name := include "rollcall.name" . }}
{{- $prometheus := .Values.prometheus }}
{{- $labels := merge (include "rollcall.labels" (list . "monitoring") | fromJson) $prometheus.labels }}
{{- $metadata := dict "name" $name "namespace" .Release.Namespace "labels" $labels }}
{{- if and $prometheus.podMonitor .Values.voters }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata: {{ toJson $metadata }}
spec:
  selector:
    matchLabels: {{ include "rollcall.labels" (list . "member") }}
  podMetricsEndpoints:
    - port: http
      interval: 15s
      scheme: https
      # Keeps the labels of the members' own metrics where Kubernetes has one of the same name.
      honorLabels: true
      tlsConfig:
        serverName: {{ $name }}
        ca:
          secret: { name: {{ include "rollcall.tlsSecret" . }}, key: ca.crt }
      authorization:
        credentials: { name: {{ $prometheus.existingSecret }}, key: token }
      # The rules and dashboards need these labels, and an instance that outlasts a pod's address.
      relabelings:
        - { targetLabel: job, replacement: rollcall }
        - { targetLabel: cluster, replacement: {{ .Release.Namespace }}/{{ $name }} }
        - { targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name] }
{{- end }}
{{- if and $prometheus.podMonitor .Values.agent.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata: {{ merge (dict "name" (print $name "-agent")) $metadata | toJson }}
spec:
  selector:
    matchLabels: {{ include "rollcall.labels" (list . "agent") }}
  podMetricsEndpoints:
    - port: metrics
      interval: 15s
      relabelings:
        - { targetLabel: job, replacement: agents }
        - { targetLabel: cluster, replacement: {{ .Release.Namespace }}/{{ $name }} }
{{- end }}
{{- with $prometheus.rules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {{ toJson $metadata }}
spec:
  groups: {{ (fromYaml .).groups | required "prometheus.rules has no groups: pass a rule file with --set-file" | toJson }}
{{- end }}

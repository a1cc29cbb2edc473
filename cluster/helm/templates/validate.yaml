{{- if and .Values.tls.certManager .Values.tls.existingSecret }}
{{- fail "tls.certManager and tls.existingSecret are both set: choose one" }}
{{- end }}
{{- if and .Values.tls.extraHosts .Values.tls.existingSecret }}
{{- fail "tls.extraHosts has no effect with tls.existingSecret: add the names to your certificate" }}
{{- end }}
{{- if and .Values.agent.enabled (not .Values.agent.allowedNetworks) }}
{{- fail "agent.allowedNetworks is empty: set it to the pod networks, such as {10.244.0.0/16}" }}
{{- end }}
{{- if and (not .Values.voters) (or .Values.learners (not .Values.agent.enabled) (not .Values.agent.endpoints)) }}
{{- fail "voters=0 installs only the agent: set agent.enabled and agent.endpoints, and no learners" }}
{{- end }}
{{- with .Values }}
{{- if and (not .voters) (or .backups.enabled .networkPolicy.enabled .adminToken.existingSecret (compact (values .tls))) }}
{{- fail "backups, networkPolicy, adminToken and tls apply only to members: unset them with voters=0" }}
{{- end }}
{{- end }}
{{- /* A flag overrides its variable, which would be ignored. */}}
{{- range $component, $prefix := dict "members" "ROLLCALL_" "agent" "ROLLCALL_AGENT_" }}
{{- $manifest := include (print $.Template.BasePath "/" $component ".yaml") $ }}
{{- range (get $.Values $component).extraEnv }}
{{- $flag := trimPrefix $prefix .name | lower | replace "_" "-" | print "--" }}
{{- if and (hasPrefix $prefix .name) (contains (print $flag "=") $manifest) }}
{{- fail (printf "%s has no effect, because the chart sets %s: remove it from %s.extraEnv" .name $flag $component) }}
{{- end }}
{{- end }}
{{- end }}

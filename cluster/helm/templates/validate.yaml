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

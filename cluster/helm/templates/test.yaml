{{- if .Values.voters }}
# Checks TLS, the admin token and every member, and that a client without a token is denied.
apiVersion: v1
kind: Pod
metadata:
  {{- include "rollcall.metadata" (list . "-test" "job") | nindent 2 }}
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation
    helm.sh/hook-output-log-policy: hook-failed
spec:
  {{- include "rollcall.adminPod" (list . "rollcall status --wait --timeout 2m && env -u ROLLCALL_TOKEN_FILE rollcall access list 2>&1 | grep -q DENIED") | nindent 2 }}
{{- end }}

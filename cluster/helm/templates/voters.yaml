{{- if .Values.voters }}
# Sets the number of voters. The leader promotes members once they have caught up.
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "rollcall.metadata" (list . "-voters" "job") | nindent 2 }}
  annotations:
    helm.sh/hook: post-install,post-upgrade,post-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  # Retries for about ten minutes, because the members may still be starting.
  backoffLimit: 6
  ttlSecondsAfterFinished: 600
  template:
    metadata:
      labels: {{ include "rollcall.labels" (list . "job") }}
    spec:
      {{- include "rollcall.adminPod" (list . (print "rollcall members voters " .Values.voters)) | nindent 6 }}
{{- end }}

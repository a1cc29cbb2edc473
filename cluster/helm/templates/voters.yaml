{{- define "rollcall.setVoters" -}}
output=$(rollcall members voters {{ .Values.voters }} 2>&1)
code=$?
echo "$output"
case $output in *UNAUTHENTICATED* | *DENIED*)
  echo "the cluster refuses the token in the Secret {{ include "rollcall.adminSecret" . }}: replace it as in docs/operations/kubernetes.md, and upgrade again"
  exit 77
esac
exit $code
{{- end }}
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
  # A refused token is not retried, so that Helm reports it instead of a timeout.
  podFailurePolicy:
    rules:
      - { action: FailJob, onExitCodes: { operator: In, values: [77] } }
  ttlSecondsAfterFinished: 600
  template:
    metadata:
      labels: {{ include "rollcall.labels" (list . "job") }}
    spec:
      {{- include "rollcall.adminPod" (list . (include "rollcall.setVoters" .)) | nindent 6 }}
{{- end }}

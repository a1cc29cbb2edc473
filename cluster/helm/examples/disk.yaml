# A maintenance pod that mounts the volume of a stopped member, for a recovery or a restore. See
# docs/operations/runbook.md.
apiVersion: v1
kind: Pod
metadata:
  name: rollcall-disk
spec:
  automountServiceAccountToken: false
  enableServiceLinks: false
  # Use the chart's podSecurityContext.
  securityContext:
    runAsNonRoot: true
    fsGroup: 10001
    fsGroupChangePolicy: OnRootMismatch
    seccompProfile:
      type: RuntimeDefault
  containers:
    - name: rollcall
      # Use the same image as the members.
      image: rollcall:0.2.0
      args: [sleep, infinity]
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities:
          drop: [ALL]
      volumeMounts:
        - name: data
          mountPath: /var/lib/rollcall
  volumes:
    - name: data
      persistentVolumeClaim:
        # Set this to the claim of the member's volume.
        claimName: data-rollcall-0

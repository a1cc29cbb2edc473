# Makes each member take an hourly backup on a separate volume. Add this to your kustomization:
#   components: [backups]
# Kubernetes cannot add volumes to an existing StatefulSet, so delete the StatefulSet first. Its
# pods keep running, and the new StatefulSet adopts them:
#   kubectl delete statefulset rollcall --cascade=orphan
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component

patches:
  - target: { kind: StatefulSet, name: rollcall }
    patch: |
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value: { name: ROLLCALL_BACKUP_DIR, value: /var/backups/rollcall }
      - op: add
        path: /spec/template/spec/containers/0/volumeMounts/-
        value: { name: backups, mountPath: /var/backups/rollcall }
      - op: add
        path: /spec/volumeClaimTemplates/-
        value:
          metadata: { name: backups }
          spec:
            accessModes: [ReadWriteOnce]
            resources: { requests: { storage: 10Gi } }

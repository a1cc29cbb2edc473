apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: rollcall
spec:
  template:
    spec:
      # Two members on one node would fail together. A pod stays pending until a node is free.
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: rollcall
      volumes:
        - name: certificate
          secret:
            # Maps cert-manager's file names to those that the members expect.
            items:
              - { key: ca.crt, path: ca.crt }
              - { key: tls.crt, path: any.crt }
              - { key: tls.key, path: any.key }

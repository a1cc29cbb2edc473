# A patch for your own Deployments that authenticates pods to Rollcall with their service account
# token. Create the ConfigMap once per namespace, then apply the patch:
#   kubectl create configmap rollcall-ca --from-file=ca.crt
#   kubectl patch deployment web --patch-file client.yaml
spec:
  template:
    spec:
      containers:
        - name: web
          env:
            # If the members run in another namespace, use rollcall.NAMESPACE:8655.
            - name: ROLLCALL_ENDPOINTS
              value: rollcall:8655
            - name: ROLLCALL_CA
              value: /var/run/secrets/rollcall/ca.crt
            - name: ROLLCALL_TOKEN_FILE
              value: /var/run/secrets/rollcall/token
          volumeMounts:
            - name: rollcall-token
              mountPath: /var/run/secrets/rollcall
              readOnly: true
      volumes:
        - name: rollcall-token
          projected:
            sources:
              - serviceAccountToken:
                  path: token
                  audience: rollcall
                  expirationSeconds: 3600
              - configMap:
                  name: rollcall-ca
                  items:
                    - { key: ca.crt, path: ca.crt }

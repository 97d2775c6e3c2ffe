# Adds an application to each pod of cluster.yaml. It reaches its node through the HTTP API on the
# pod's loopback, and has neither gossip nor the cluster key.
#
#   gossip new-key api.token
#   kubectl create secret generic gossip-api --from-file=api.token
#   kubectl create configmap gossip-app --from-file=examples/cache.py
#   kubectl apply -k deploy/kubernetes
#
# The last command also applies sidecar-patch.yaml, and can be repeated. It restores the replicas and
# the image of cluster.yaml, so set yours there. For this patch alone:
#
#   kubectl patch statefulset gossip --patch-file deploy/kubernetes/api-patch.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: gossip
spec:
  template:
    spec:
      containers:
        - name: gossip
          env:
            - { name: GOSSIP_API, value: "7080" }
            - { name: GOSSIP_API_TOKEN_FILE, value: /token/api.token }
            # The application is a cache, which would rather have a gap than wait for dead hosts.
            # Remove this if yours needs every message.
            - { name: GOSSIP_PARTITION_WAIT, value: "off" }
          volumeMounts:
            - { name: token, mountPath: /token, readOnly: true }
        - name: app
          image: python:3-slim
          command: [python3, /app/cache.py]
          env:
            - { name: API_TOKEN_FILE, value: /token/api.token }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: token, mountPath: /token, readOnly: true }
            - { name: app, mountPath: /app, readOnly: true }
      volumes:
        - name: token
          secret: { secretName: gossip-api, defaultMode: 0440 }
        - name: app
          configMap: { name: gossip-app }

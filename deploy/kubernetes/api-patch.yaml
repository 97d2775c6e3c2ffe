# Adds an application to each pod of cluster.yaml. It reaches its node through the HTTP API on the
# pod's loopback, and has neither gossip nor the cluster key.
#
#   gossip new-key api.token
#   kubectl create secret generic gossip-api --from-file=api.token
#   kubectl create configmap gossip-app --from-file=examples/cache.py
#   kubectl patch statefulset gossip --type json --patch-file deploy/kubernetes/api-patch.yaml
#
# The node becomes a native sidecar (Kubernetes 1.29 or later). It starts before the application and
# stops after it, so the application can send while it drains.
- { op: test, path: /spec/template/spec/containers/0/name, value: gossip }
- { op: move, from: /spec/template/spec/containers, path: /spec/template/spec/initContainers }
- { op: add, path: /spec/template/spec/initContainers/0/restartPolicy, value: Always }
- op: add
  path: /spec/template/spec/initContainers/0/startupProbe
  value:
    httpGet: { path: /health, port: metrics }
    periodSeconds: 1
    failureThreshold: 120
- op: add
  path: /spec/template/spec/initContainers/0/env/-
  value: { name: GOSSIP_API, value: "7080" }
- op: add
  path: /spec/template/spec/initContainers/0/env/-
  value: { name: GOSSIP_API_TOKEN_FILE, value: /token/api.token }
- op: add
  path: /spec/template/spec/initContainers/0/volumeMounts/-
  value: { name: token, mountPath: /token, readOnly: true }
- op: add
  path: /spec/template/spec/containers
  value:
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
- op: add
  path: /spec/template/spec/volumes/-
  value:
    name: token
    secret: { secretName: gossip-api, defaultMode: 0440 }
- op: add
  path: /spec/template/spec/volumes/-
  value:
    name: app
    configMap: { name: gossip-app }

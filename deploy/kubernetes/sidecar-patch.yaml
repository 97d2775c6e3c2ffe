# Makes the node a native sidecar (Kubernetes 1.29 or later), once the pod has an application, as after
# api-patch.yaml. The node then starts first and stops last, so the application can send while it drains.
# `kubectl apply -k deploy/kubernetes` includes it. To patch a running StatefulSet once instead:
#
#   kubectl patch statefulset gossip --type json --patch-file deploy/kubernetes/sidecar-patch.yaml
#
# Either way, make later changes with `apply -k`: `apply -f cluster.yaml` would add a second node to
# the pod, and is refused.
#
# Only a JSON patch can move the container with your image and settings.
- { op: test, path: /spec/template/spec/containers/0/name, value: gossip }
# If the pod has init containers already, remove these two lines.
- { op: test, path: /spec/template/spec/initContainers, value: null }
- { op: add, path: /spec/template/spec/initContainers, value: [] }

- { op: add, path: /spec/template/spec/containers/0/restartPolicy, value: Always }
- op: add
  path: /spec/template/spec/containers/0/startupProbe
  value:
    httpGet: { path: /health, port: metrics }
    periodSeconds: 1
    failureThreshold: 120
- { op: move, from: /spec/template/spec/containers/0, path: /spec/template/spec/initContainers/- }

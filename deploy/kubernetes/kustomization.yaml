# cluster.yaml with an application in each pod, and the node as its sidecar. api-patch.yaml has the
# commands.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [cluster.yaml]
patches:
  - path: api-patch.yaml
  - path: sidecar-patch.yaml
    target: { kind: StatefulSet, name: gossip }

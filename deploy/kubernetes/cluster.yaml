# A cluster as a StatefulSet. It needs a Secret with the key and a default storage class; see
# docs/operate/deployment.md.
#
#   gossip new-key cluster.key
#   kubectl create secret generic gossip --from-file=cluster.key
#   kubectl apply -f deploy/kubernetes/cluster.yaml
apiVersion: v1
kind: Service
metadata:
  name: gossip
  labels: { app.kubernetes.io/name: gossip }
spec:
  # Headless: the name resolves to the addresses of the pods.
  clusterIP: None
  # A node becomes ready by finding another one, so it must be listed before it is ready.
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: gossip }
  ports:
    - { name: gossip, port: 7000, protocol: UDP }
    - { name: metrics, port: 9100 }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: gossip
spec:
  serviceName: gossip
  replicas: 5
  # A first pod may wait for peers, so the others must not wait for it.
  podManagementPolicy: Parallel
  # A replaced pod must stay caught up for this long before the next one stops.
  minReadySeconds: 10
  selector:
    matchLabels: { app.kubernetes.io/name: gossip }
  template:
    metadata:
      labels: { app.kubernetes.io/name: gossip }
      # For `kubectl exec` and `logs`, once the pod also has an application.
      annotations: { kubectl.kubernetes.io/default-container: gossip }
    spec:
      automountServiceAccountToken: false
      # Services named gossip-* would otherwise add GOSSIP_* variables.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: gossip
          image: gossip:local
          imagePullPolicy: IfNotPresent
          command: [gossip, run-node]
          env:
            - { name: GOSSIP_JOIN, value: gossip }
            - { name: GOSSIP_KEY_FILE, value: /keys/cluster.key }
            - { name: GOSSIP_DATA_DIR, value: /data }
            # Slow followers spool to the same volume. An emptyDir would block `kubectl drain`, and is in
            # memory under gVisor.
            - { name: GOSSIP_SPOOL_DIR, value: /data }
            # Both are defaults, which a rollback of the image must not turn off.
            - { name: GOSSIP_ENCRYPT, value: "true" }
            - { name: GOSSIP_EVENTS, value: "off" }
            # IPv4 and IPv6. On a kernel without IPv6 (ipv6.disable=1), use 0.0.0.0:9100.
            - { name: GOSSIP_METRICS, value: "[::]:9100" }
            # Far fewer disk requests, but a crash of all holders loses the last second. Send with replicas.
            # - { name: GOSSIP_COMMIT_INTERVAL, value: 1s }
            # Far fewer bytes between billed zones, from about 100 messages a second. Slower after a crash.
            # - { name: GOSSIP_STRATEGY, value: "tree:roots=separate" }
          ports:
            - { name: gossip, containerPort: 7000, protocol: UDP }
            - { name: metrics, containerPort: 9100 }
          readinessProbe:
            httpGet: { path: /caught-up, port: metrics }
            periodSeconds: 2
            timeoutSeconds: 2
          livenessProbe:
            httpGet: { path: /health, port: metrics }
            periodSeconds: 10
            timeoutSeconds: 5
          resources:
            requests: { cpu: 50m, memory: 128Mi }
            limits: { memory: 512Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: key, mountPath: /keys, readOnly: true }
            - { name: data, mountPath: /data }
      volumes:
        - name: key
          # The file belongs to root and to the fsGroup.
          secret: { secretName: gossip, defaultMode: 0440 }
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        # Room for the default history of 10 GiB. A smaller volume works too, with a shorter history.
        resources: { requests: { storage: 16Gi } }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: gossip
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app.kubernetes.io/name: gossip }

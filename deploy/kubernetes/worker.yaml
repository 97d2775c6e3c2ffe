# Two workers of the named consumer `billing`: one is active, and the other stands by. Each pod has a
# node that joins cluster.yaml, as a native sidecar (Kubernetes 1.29 or later). See deploy/README.md.
#
#   kubectl apply -f deploy/kubernetes/cluster.yaml -f deploy/kubernetes/worker.yaml
#   kubectl exec gossip-0 -- gossip list-consumers
apiVersion: v1
kind: Service
metadata:
  name: billing
  labels: { app.kubernetes.io/name: billing }
spec:
  # For Prometheus, which should scrape these nodes in the same job as the others.
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: billing }
  ports:
    - { name: metrics, port: 9100 }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: billing
spec:
  serviceName: billing
  replicas: 2
  podManagementPolicy: Parallel
  # A replaced pod must stay caught up for this long before the next one stops.
  minReadySeconds: 10
  selector:
    matchLabels: { app.kubernetes.io/name: billing }
  template:
    metadata:
      labels: { app.kubernetes.io/name: billing }
    spec:
      # The handler's --exec-timeout, then the node's handover of up to 8 s, and a margin.
      terminationGracePeriodSeconds: 80
      # A command finds only the nodes of its own PID namespace.
      shareProcessNamespace: true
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
        - name: worker
          # Your image, with gossip, sh and the handler.
          image: billing:local
          imagePullPolicy: IfNotPresent
          command:
            - gossip
            - follow-messages
            - local
            - --topic=orders
            - --consumer=billing
            - --exec=/charge
            - --exec-timeout=60s
          env:
            # The worker finds its node here. All containers of a pod share /dev/shm.
            - { name: XDG_STATE_HOME, value: /dev/shm/state }
            - { name: GOSSIP_SPOOL_DIR, value: /spool }
          resources:
            requests: { cpu: 50m, memory: 64Mi }
            limits: { memory: 512Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /spool, subPath: spool }
      # The node starts before the worker, and stops after it. Give it the settings of cluster.yaml.
      initContainers:
        - name: gossip
          restartPolicy: Always
          image: gossip:local
          imagePullPolicy: IfNotPresent
          command: [gossip, run-node]
          env:
            - { name: XDG_STATE_HOME, value: /dev/shm/state }
            - { name: GOSSIP_JOIN, value: gossip }
            - { name: GOSSIP_KEY_FILE, value: /keys/cluster.key }
            # A worker reads its backlog from its own node's history.
            - { name: GOSSIP_DATA_DIR, value: /data }
            - { name: GOSSIP_SPOOL_DIR, value: /data }
            - { name: GOSSIP_ENCRYPT, value: "true" }
            - { name: GOSSIP_EVENTS, value: "off" }
            - { name: GOSSIP_METRICS, value: "[::]:9100" }
          ports:
            - { name: gossip, containerPort: 7000, protocol: UDP }
            - { name: metrics, containerPort: 9100 }
          startupProbe:
            httpGet: { path: /health, port: metrics }
            periodSeconds: 1
            failureThreshold: 120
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
            - { name: data, mountPath: /data, subPath: node }
      volumes:
        - name: key
          secret: { secretName: gossip, defaultMode: 0440 }
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 16Gi } }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: billing
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app.kubernetes.io/name: billing }

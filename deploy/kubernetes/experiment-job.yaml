# An experiment as an indexed Job: each pod runs one shard. See deploy/README.md.
#
#   kubectl create configmap experiment --from-file=experiment.toml=links.toml
#   kubectl apply -f deploy/kubernetes/experiment-job.yaml
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: results
spec:
  # Pods on different machines write to it.
  accessModes: [ReadWriteMany]
  resources:
    requests: { storage: 1Gi }
---
apiVersion: batch/v1
kind: Job
metadata:
  name: experiment
spec:
  completionMode: Indexed
  # The number of shards. JOB_COMPLETIONS below must be the same.
  completions: 8
  parallelism: 8
  # Each shard has its own retries. A new pod resumes from the shard's folder.
  backoffLimitPerIndex: 3
  podFailurePolicy:
    rules:
      # An eviction does not count as a failure.
      - action: Ignore
        onPodConditions: [{ type: DisruptionTarget, status: "True" }]
      # An invalid experiment file fails every shard, every time.
      - action: FailJob
        onExitCodes: { containerName: gossip, operator: In, values: [2] }
  template:
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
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
          command:
            - gossip
            - run-experiment
            - /experiment/experiment.toml
            - --out
            - /results/part-$(JOB_COMPLETION_INDEX)
          env:
            # Kubernetes gives a pod its index, but not the count.
            - { name: JOB_COMPLETIONS, value: "8" }
          resources:
            requests: { cpu: "2", memory: 1Gi }
            limits: { cpu: "2", memory: 1Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: experiment, mountPath: /experiment, readOnly: true }
            - { name: results, mountPath: /results }
      volumes:
        - name: experiment
          configMap: { name: experiment }
        - name: results
          persistentVolumeClaim: { claimName: results }

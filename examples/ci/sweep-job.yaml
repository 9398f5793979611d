# Runs 20,000 seeds of cluster.toml in eight pods. A pod that is evicted saves its results, and the next resumes them.
#
# Put an image with serf-sim in your registry, and name it below. The volume needs a storage class that several nodes can mount.
#
#   kubectl create configmap serf-sweep --from-file=cluster.toml
#   kubectl apply -f sweep-job.yaml
#
# Once the job serf-sweep has completed or failed, let the second job merge the shards. Its verdict is that of the sweep.
#
#   kubectl patch job serf-sweep-merge --patch '{"spec": {"suspend": false}}'
#   kubectl logs --follow job/serf-sweep-merge
#
# It needs Kubernetes 1.33 or later. Delete the volume before another sweep, because seeds that it has do not run again.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: serf-sweep
spec:
  accessModes: [ReadWriteMany]
  resources:
    requests:
      storage: 1Gi
---
apiVersion: batch/v1
kind: Job
metadata:
  name: serf-sweep
spec:
  completionMode: Indexed
  completions: 8
  parallelism: 8
  backoffLimitPerIndex: 10
  podFailurePolicy:
    rules:
      - action: Ignore
        onPodConditions: [{ type: DisruptionTarget }]
      # A seed that fails, and invalid input, would only fail again.
      - action: FailIndex
        onExitCodes: { operator: In, values: [1, 2] }
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: explore
          image: registry.example.com/serf-sim:0.1.7
          command: [serf-sim]
          args: [explore, /scenario/cluster.toml, --seeds=0..20000, --shard=$(JOB_COMPLETION_INDEX)/8, --resume=/results/shard-$(JOB_COMPLETION_INDEX).json]
          resources:
            requests: { cpu: 2, memory: 1Gi }
            limits: { cpu: 2, memory: 1Gi }
          volumeMounts:
            - { name: scenario, mountPath: /scenario }
            - { name: results, mountPath: /results }
      volumes:
        - { name: scenario, configMap: { name: serf-sweep } }
        - { name: results, persistentVolumeClaim: { claimName: serf-sweep } }
---
apiVersion: batch/v1
kind: Job
metadata:
  name: serf-sweep-merge
spec:
  suspend: true
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: merge
          image: registry.example.com/serf-sim:0.1.7
          command: [sh, -c]
          args: [serf-sim merge /results/shard-*.json --junit /results/simulation.xml]
          volumeMounts:
            - { name: results, mountPath: /results }
      volumes:
        - { name: results, persistentVolumeClaim: { claimName: serf-sweep } }

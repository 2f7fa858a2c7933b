apiVersion: v1
kind: ConfigMap
metadata: { name: $NAME, labels: { tidemark: $NAME } }
data:
  manifest.json: $PLAN
---
apiVersion: batch/v1
kind: Job
metadata: { name: $NAME, labels: { tidemark: $NAME } }
spec:
  completionMode: Indexed
  completions: $SHARDS
  parallelism: $SHARDS
  backoffLimitPerIndex: 3
  template:
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      securityContext: { runAsNonRoot: true, runAsUser: 1000, fsGroup: 1000 }
      containers:
        - name: shard
          image: $IMAGE
          command: [sh, -c, $COMMAND]
          resources: { requests: { cpu: $CPUS } }
          volumeMounts:
            - { name: plan, mountPath: /plan }
            - { name: results, mountPath: /results }
      volumes:
        - { name: plan, configMap: { name: $NAME } }
        - { name: results, persistentVolumeClaim: { claimName: $CLAIM } }

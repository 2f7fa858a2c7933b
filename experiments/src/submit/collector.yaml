apiVersion: v1
kind: Pod
metadata: { name: $NAME, labels: { tidemark: $NAME } }
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  terminationGracePeriodSeconds: 0
  securityContext: { runAsNonRoot: true, runAsUser: 1000 }
  containers:
    - name: collector
      image: $IMAGE
      command: [sleep, "86400"]
      volumeMounts: [{ name: results, mountPath: /results, readOnly: true }]
  volumes: [{ name: results, persistentVolumeClaim: { claimName: $CLAIM } }]

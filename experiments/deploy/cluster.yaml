# Three agents on different machines, and a pod from which you run plans on them. Put your image in both places, and then:
#
#   kubectl create secret generic tidemark --from-literal=token="$(openssl rand -hex 16)"
#   kubectl apply --filename experiments/deploy/cluster.yaml
#   kubectl rollout status statefulset/tidemark-agent && kubectl wait --for=condition=Ready pod/tidemark-runner
#   kubectl exec tidemark-runner -- tidemark deploy /etc/tidemark/hosts.toml quickstart
#   kubectl cp tidemark-runner:/tmp/results results
apiVersion: v1
kind: Service
metadata: { name: tidemark-agents }
spec:
  clusterIP: None
  selector: { app: tidemark-agent }
  ports: [{ name: agent, port: 7600 }]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: tidemark-agent }
spec:
  serviceName: tidemark-agents
  replicas: 3
  podManagementPolicy: Parallel
  selector: { matchLabels: { app: tidemark-agent } }
  template:
    metadata: { labels: { app: tidemark-agent } }
    spec:
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 1
      securityContext: { runAsNonRoot: true, runAsUser: 1000, seccompProfile: { type: RuntimeDefault } }
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: { matchLabels: { app: tidemark-agent } }
      containers:
        - name: agent
          image: tidemark
          securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
          command: [tidemark, agent, --listen, "0.0.0.0:7600"]
          env: [{ name: TIDEMARK_TOKEN, valueFrom: { secretKeyRef: { name: tidemark, key: token } } }]
          ports: [{ containerPort: 7600 }]
          resources: { requests: { cpu: "1", memory: 1Gi } }
---
apiVersion: v1
kind: ConfigMap
metadata: { name: tidemark-hosts }
data:
  hosts.toml: |
    host = [
        { address = "tidemark-agent-0.tidemark-agents", port = 7600 },
        { address = "tidemark-agent-1.tidemark-agents", port = 7600 },
        { address = "tidemark-agent-2.tidemark-agents", port = 7600 },
    ]
---
apiVersion: v1
kind: Pod
metadata: { name: tidemark-runner }
spec:
  automountServiceAccountToken: false
  terminationGracePeriodSeconds: 1
  securityContext: { runAsNonRoot: true, runAsUser: 1000, seccompProfile: { type: RuntimeDefault } }
  containers:
    - name: runner
      image: tidemark
      securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
      command: [sleep, infinity]
      env: [{ name: TIDEMARK_TOKEN, valueFrom: { secretKeyRef: { name: tidemark, key: token } } }]
      resources: { requests: { cpu: "2", memory: 1Gi } }
      volumeMounts: [{ name: hosts, mountPath: /etc/tidemark }]
  volumes: [{ name: hosts, configMap: { name: tidemark-hosts } }]

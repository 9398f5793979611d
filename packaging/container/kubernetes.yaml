# A cluster of agents that can be scaled freely. Put the image in your registry, and name it below.
#
#   kubectl create secret generic serf --from-literal=key="$(serf keygen)"
#   kubectl apply -f packaging/container/kubernetes.yaml
#   kubectl exec deploy/serf -- serf members
#
# Changing the key takes three rollouts; see docs/guides/operating/containers.md.
apiVersion: v1
kind: Service
metadata:
  name: serf-gossip
spec:
  # The seed: this name resolves to all pods, also to those that are still starting.
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: serf
  ports:
    - { name: gossip, port: 7946, protocol: TCP }
    - { name: gossip-udp, port: 7946, protocol: UDP }
---
apiVersion: v1
kind: Service
metadata:
  name: serf
spec:
  # The page and the API, from ready pods only. Any pod that can connect may read them.
  selector:
    app.kubernetes.io/name: serf
  ports:
    - { name: http, port: 7374, targetPort: http }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: serf
spec:
  # These pods have no volume, so the cluster's keys last only while one of them runs.
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: serf
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: serf
spec:
  replicas: 3
  # A pod is ready alone while DNS names no other. A rollout must give a stale answer time to expire.
  minReadySeconds: 15
  # One new pod at a time. Several that cannot reach the old ones would join each other, become ready,
  # and replace the pods that hold the cluster's state.
  strategy:
    rollingUpdate: { maxSurge: 1, maxUnavailable: 0 }
  selector:
    matchLabels:
      app.kubernetes.io/name: serf
  template:
    metadata:
      labels:
        app.kubernetes.io/name: serf
      # The alert rules need a job whose name begins with "serf"; the guide to containers has the relabelling.
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "7374"
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        seccompProfile: { type: RuntimeDefault }
      volumes:
        - { name: key, secret: { secretName: serf } }
      containers:
        - name: serf
          image: serf:0.1.7
          args: [agent, -retry-join=serf-gossip, -retry-interval=5s, -log-format=json]
          env:
            - name: NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            - name: POD_IP
              valueFrom: { fieldRef: { fieldPath: status.podIP } }
            - name: SERF_SET_NODE_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            # IPv6 needs the brackets, and IPv4 allows them.
            - name: SERF_SET_ADVERTISE
              value: "[$(POD_IP)]"
            # Handlers would inherit a key in a variable. An empty file stops the agent.
            - name: SERF_SET_ENCRYPT_KEY_FILE
              value: /etc/serf-key/key
            # A new pod has a new name, so a departed one never returns.
            - name: SERF_SET_FORGET_AFTER
              value: 1m
            # In an IPv6 cluster, use "[::]:7374".
            - name: SERF_SET_HTTP_ADDR
              value: ":7374"
            - name: SERF_SET_HTTP_HOSTS
              value: '["serf", "serf.$(NAMESPACE)", "serf.$(NAMESPACE).svc", "serf.$(NAMESPACE).svc.cluster.local"]'
          ports:
            - { name: gossip, containerPort: 7946, protocol: TCP }
            - { name: gossip-udp, containerPort: 7946, protocol: UDP }
            - { name: http, containerPort: 7374 }
          volumeMounts:
            - { name: key, mountPath: /etc/serf-key, readOnly: true }
          startupProbe:
            httpGet: { path: /livez, port: http }
            periodSeconds: 1
            failureThreshold: 60
          livenessProbe:
            httpGet: { path: /livez, port: http }
            timeoutSeconds: 6
          readinessProbe:
            httpGet: { path: /readyz, port: http }
            periodSeconds: 2
            timeoutSeconds: 2
          resources:
            # No CPU limit: a throttled agent answers probes late.
            requests: { cpu: 10m, memory: 32Mi }
            limits: { memory: 256Mi }
          securityContext:
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }

# The servers of docs/operations/databases.md, which run the shards for the pods of kubernetes-app.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: sojourn
  labels: { app.kubernetes.io/name: sojourn }
spec:
  replicas: 2
  selector:
    matchLabels: { app.kubernetes.io/name: sojourn }
  # A new server has taken its share of the shards before an old one stops.
  minReadySeconds: 10
  strategy:
    rollingUpdate: { maxUnavailable: 0, maxSurge: 1 }
  template:
    metadata:
      labels: { app.kubernetes.io/name: sojourn }
    spec:
      # Longer than the server's shutdownTimeout. It hands its shards over, so it needs no preStop hook.
      terminationGracePeriodSeconds: 30
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app.kubernetes.io/name: sojourn }
      containers:
        - name: server
          image: sojourn-app:0.12.0
          command: [node_modules/.bin/sojourn, serve, --config, /etc/sojourn/sojourn.yaml]
          env:
            - { name: NODE_ENV, value: production }
            - name: SOJOURN_LOCATION
              valueFrom: { secretKeyRef: { name: app, key: database_url } }
            - name: SOJOURN_SECRET
              valueFrom: { secretKeyRef: { name: app, key: secret } }
            - name: SOJOURN_TOKENS
              valueFrom: { secretKeyRef: { name: app, key: tokens, optional: true } }
          ports:
            - { name: links, containerPort: 7400 }
            - { name: admin, containerPort: 7402 }
            - { name: processes, containerPort: 7403 }
          startupProbe:
            httpGet: { path: /livez, port: admin }
            periodSeconds: 2
            failureThreshold: 150
          livenessProbe:
            httpGet: { path: /livez, port: admin }
            timeoutSeconds: 5
          readinessProbe:
            httpGet: { path: /readyz, port: admin }
          resources:
            # Under load, ask for a whole core. The server sizes its caches by the memory limit.
            requests: { cpu: 200m, memory: 512Mi }
            limits: { memory: 512Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: config, mountPath: /etc/sojourn, readOnly: true }
      volumes:
        - { name: config, configMap: { name: sojourn } }

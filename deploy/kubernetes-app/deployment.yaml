# The app of docs/operations/databases.md. All its pods are one region, whose sessions are in PostgreSQL.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: app
  labels: { app.kubernetes.io/name: app }
spec:
  replicas: 2
  selector:
    matchLabels: { app.kubernetes.io/name: app }
  # A new pod is ready before an old one stops. That needs a database: with a directory in each pod, use `type: Recreate`.
  strategy:
    rollingUpdate: { maxUnavailable: 0, maxSurge: 1 }
  template:
    metadata:
      labels: { app.kubernetes.io/name: app }
    spec:
      # At SIGTERM, the app hands its sessions over, and serves for five more seconds. So it needs no preStop hook.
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
            matchLabels: { app.kubernetes.io/name: app }
      containers:
        - name: app
          image: sojourn-app:0.12.0
          env:
            - { name: NODE_ENV, value: production }
            - name: DATABASE_URL
              valueFrom: { secretKeyRef: { name: app, key: database_url } }
            - name: SOJOURN_SECRET
              valueFrom: { secretKeyRef: { name: app, key: secret } }
          ports:
            - { name: http, containerPort: 3000 }
          # The app listens once its region is open.
          startupProbe:
            tcpSocket: { port: http }
            periodSeconds: 2
            failureThreshold: 150
          # Not /health, which fails while the database is down. A restart would not help then.
          livenessProbe:
            tcpSocket: { port: http }
          readinessProbe:
            httpGet: { path: /health, port: http }
          resources:
            # Sojourn sizes its caches by the memory limit. A CPU limit would delay the calls of the other pods.
            requests: { cpu: 200m, memory: 256Mi }
            limits: { memory: 256Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          # For the temporary files of commands.
          volumeMounts:
            - { name: tmp, mountPath: /tmp }
      volumes:
        - { name: tmp, emptyDir: {} }

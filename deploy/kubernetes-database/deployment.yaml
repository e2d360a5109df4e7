apiVersion: apps/v1
kind: Deployment
metadata:
  name: sojourn
  labels: { app.kubernetes.io/name: sojourn }
spec:
  # The number of pods is that of scaling.yaml.
  selector:
    matchLabels: { app.kubernetes.io/name: sojourn }
  # A new pod takes its share of the shards before an old one hands over its own.
  strategy:
    rollingUpdate: { maxUnavailable: 0, maxSurge: 1 }
  template:
    metadata:
      labels: { app.kubernetes.io/name: sojourn }
    spec:
      # Longer than preStop and shutdownTimeout together.
      terminationGracePeriodSeconds: 40
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app.kubernetes.io/name: sojourn }
      containers:
        - name: server
          image: sojourn:0.12.0
          args: [serve, --config, /etc/sojourn/config/sojourn.yaml]
          env:
            # Where the other pods reach this one.
            - name: SOJOURN_PROCESSES_HOST
              valueFrom: { fieldRef: { fieldPath: status.podIP } }
          ports:
            - { name: peers, containerPort: 7400 }
            - { name: clients, containerPort: 7401 }
            - { name: admin, containerPort: 7402 }
            - { name: processes, containerPort: 7403 }
          # The first pods read all shards.
          startupProbe:
            httpGet: { path: /livez, port: admin }
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: { path: /livez, port: admin }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 3
          readinessProbe:
            httpGet: { path: /readyz, port: admin }
            periodSeconds: 5
            timeoutSeconds: 2
            failureThreshold: 2
          # The Service lists a pod for a moment after its deletion, so the pod serves on before it gets SIGTERM.
          lifecycle:
            preStop: { sleep: { seconds: 5 } }
          resources:
            # One thread does the work: under load, ask for a whole core. The server sizes its caches by the memory limit.
            requests: { cpu: 200m, memory: 512Mi }
            limits: { memory: 512Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: config, mountPath: /etc/sojourn/config, readOnly: true }
            - { name: secrets, mountPath: /etc/sojourn/secrets, readOnly: true }
      volumes:
        - name: config
          configMap: { name: sojourn }
        - name: secrets
          secret: { secretName: sojourn, defaultMode: 0440 }

apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: sojourn
  labels: { app.kubernetes.io/name: sojourn }
spec:
  serviceName: sojourn-peers
  # Change it with scale.sh. Every pod holds every session and counts in majorities, so more pods survive more
  # failures, but are not faster.
  replicas: 3
  # They wait for each other when they start.
  podManagementPolicy: Parallel
  # Each pod stops before its successor starts. A second store of one region never gets ready while the first one runs.
  updateStrategy: { type: RollingUpdate }
  persistentVolumeClaimRetentionPolicy: { whenDeleted: Retain, whenScaled: Retain }
  selector:
    matchLabels: { app.kubernetes.io/name: sojourn }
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
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints:
        # A zone that goes takes one of three with it.
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app.kubernetes.io/name: sojourn }
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels: { app.kubernetes.io/name: sojourn }
      containers:
        - name: server
          image: sojourn:0.12.0
          command: [sh, /etc/sojourn/config/start.sh]
          env:
            # The pods that the cluster begins with. Leave it when you scale, or all pods restart.
            - { name: REPLICAS, value: "3" }
            - { name: PEER_SERVICE, value: sojourn-peers }
          ports:
            - { name: peers, containerPort: 7400 }
            - { name: clients, containerPort: 7401 }
            - { name: admin, containerPort: 7402 }
          # The store is opened, and what a crash left behind is repaired, before anything listens.
          # Long enough to read a large store, and to convert one of version 0.1.0 (4,000 sessions a second).
          startupProbe:
            httpGet: { path: /livez, port: admin }
            periodSeconds: 2
            failureThreshold: 900
          livenessProbe:
            httpGet: { path: /livez, port: admin }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 3
          # Peers that are down make nobody unready.
          readinessProbe:
            httpGet: { path: /readyz, port: admin }
            # The cluster's DNS may answer with this pod's old address for 30 seconds. If an update or a drain replaced
            # the next pod before that, the two might not find each other, and lose the majority with the third.
            initialDelaySeconds: 30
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
            - { name: data, mountPath: /var/lib/sojourn }
            - { name: config, mountPath: /etc/sojourn/config, readOnly: true }
            - { name: secrets, mountPath: /etc/sojourn/secrets, readOnly: true }
      volumes:
        - name: config
          configMap: { name: sojourn }
        - name: secrets
          secret: { secretName: sojourn, defaultMode: 0440 }
  volumeClaimTemplates:
    - metadata:
        name: data
        labels: { app.kubernetes.io/name: sojourn }
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 10Gi }

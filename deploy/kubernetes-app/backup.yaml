# A backup takes about 100 MB, so it runs in a Job, and not within the memory limit of the app's pods.
# This CronJob is only the template of that Job, and never starts by itself: see README.md.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: app-backup
  labels: { app.kubernetes.io/name: app-backup }
spec:
  suspend: true
  schedule: "@daily"
  jobTemplate:
    spec:
      backoffLimit: 0
      # The file holds session data, so it goes with the Job.
      ttlSecondsAfterFinished: 600
      template:
        metadata:
          # Not the app's label, or the Service would send it requests.
          labels: { app.kubernetes.io/name: app-backup }
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          enableServiceLinks: false
          securityContext:
            runAsNonRoot: true
            runAsUser: 1000
            runAsGroup: 1000
            seccompProfile: { type: RuntimeDefault }
          containers:
            - name: backup
              image: sojourn-app:0.12.0
              # After the backup, the pod waits for an hour, so that you can fetch the file.
              command:
                - sh
                - -c
                - ./node_modules/.bin/sojourn backup /tmp/eu.backup --location "$DATABASE_URL" && touch /tmp/done && sleep 3600
              env:
                - name: DATABASE_URL
                  valueFrom: { secretKeyRef: { name: app, key: database_url } }
                - name: SOJOURN_SECRET
                  valueFrom: { secretKeyRef: { name: app, key: secret } }
              readinessProbe:
                exec: { command: [test, -e, /tmp/done] }
                periodSeconds: 2
              resources:
                requests: { cpu: 200m, memory: 256Mi }
                limits: { memory: 256Mi }
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: { drop: [ALL] }
              volumeMounts:
                - { name: tmp, mountPath: /tmp }
          # The shell passes no signal on.
          terminationGracePeriodSeconds: 1
          volumes:
            - { name: tmp, emptyDir: {} }

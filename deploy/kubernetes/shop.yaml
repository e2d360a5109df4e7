# The demo app, as an example of a client: it has no state of its own, so it is what is scaled.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: shop
  labels: { app.kubernetes.io/name: shop }
spec:
  selector:
    matchLabels: { app.kubernetes.io/name: shop }
  strategy:
    rollingUpdate: { maxUnavailable: 0, maxSurge: 1 }
  template:
    metadata:
      # The second one opens the servers to it (network.yaml).
      labels: { app.kubernetes.io/name: shop, sojourn.dev/client: "true" }
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: shop
          image: sojourn-shop:0.12.0
          env:
            - name: SHOP_REGION
              valueFrom: { fieldRef: { fieldPath: spec.nodeName } }
            - { name: SHOP_SESSIONS, value: "ws://sojourn:7401" }
            # The Service lists a pod for a moment after SIGTERM.
            - { name: SHOP_STOP_DELAY_SECONDS, value: "5" }
            - { name: SHOP_TOKEN_FILE, value: /etc/shop/secrets/shop_token }
            - { name: SHOP_COOKIE_SECRET_FILE, value: /etc/shop/secrets/cookie_secret }
          ports:
            - { name: http, containerPort: 3000 }
          # It is alive without its sessions, and of no use without them.
          livenessProbe:
            tcpSocket: { port: http }
            periodSeconds: 10
            initialDelaySeconds: 90
          readinessProbe:
            httpGet: { path: /healthz, port: http }
            periodSeconds: 5
          resources:
            requests: { cpu: 100m, memory: 128Mi }
            limits: { memory: 256Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: secrets, mountPath: /etc/shop/secrets, readOnly: true }
      volumes:
        - name: secrets
          secret: { secretName: shop, defaultMode: 0440 }
---
apiVersion: v1
kind: Service
metadata:
  name: shop
  labels: { app.kubernetes.io/name: shop }
spec:
  selector: { app.kubernetes.io/name: shop }
  ports:
    - { name: http, port: 80, targetPort: http }
---
# By CPU: a Node.js app has one busy thread, and answers slower when that is. Requests a second would need a figure for each app.
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: shop
  labels: { app.kubernetes.io/name: shop }
spec:
  scaleTargetRef: { apiVersion: apps/v1, kind: Deployment, name: shop }
  minReplicas: 2
  maxReplicas: 10
  metrics:
    - type: Resource
      resource:
        name: cpu
        target: { type: AverageValue, averageValue: 600m }
  behavior:
    # Connections to the servers are dear to make, and load comes back.
    scaleDown: { stabilizationWindowSeconds: 300 }

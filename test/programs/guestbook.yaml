# A guestbook whose front end writes to a Redis primary, and reads from its replicas.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: redis-primary
spec:
  selector:
    matchLabels: { app: redis, role: primary }
  template:
    metadata:
      labels: { app: redis, role: primary }
    spec:
      containers:
        - name: redis
          image: debian/redis:7
          command: [redis-server]
          args: [--protected-mode, "no", --requirepass, $(REDISCLI_AUTH)]
          envFrom:
            - secretRef: { name: redis }
          ports:
            - { name: redis, containerPort: 6379 }
          resources:
            requests: { cpu: 100m, memory: 100Mi }
          readinessProbe:
            tcpSocket: { port: redis }
            periodSeconds: 2
---
apiVersion: v1
kind: Service
metadata:
  name: redis-primary
spec:
  selector: { app: redis, role: primary }
  ports:
    - { port: 6379, targetPort: redis }
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: redis-replica
spec:
  replicas: 2
  selector:
    matchLabels: { app: redis, role: replica }
  template:
    metadata:
      labels: { app: redis, role: replica }
    spec:
      containers:
        - name: redis
          image: debian/redis:7
          command: [redis-server]
          args:
            [--replicaof, redis-primary, "6379", --masterauth, $(REDISCLI_AUTH), --requirepass, $(REDISCLI_AUTH)]
          envFrom:
            - secretRef: { name: redis }
          ports:
            - containerPort: 6379
          resources:
            requests: { cpu: 100m, memory: 100Mi }
          readinessProbe:
            exec:
              command: [sh, -c, "redis-cli info replication | grep -q master_link_status:up"]
            periodSeconds: 2
            timeoutSeconds: 5
---
apiVersion: v1
kind: Service
metadata:
  name: redis-replica
spec:
  selector: { app: redis, role: replica }
  ports:
    - port: 6379
---
apiVersion: v1
kind: Secret
metadata:
  name: redis
data:
  REDISCLI_AUTH: b3Blbi1zZXNhbWU=
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: frontend
data:
  sign: |
    #!/bin/sh
    printf 'Content-Type: text/plain\n\n'
    redis-cli -h "$REDIS_PRIMARY_SERVICE_HOST" -p "$REDIS_PRIMARY_SERVICE_PORT" sadd entries "$QUERY_STRING"
  read: |
    #!/bin/sh
    printf 'Content-Type: text/plain\n\n'
    printf 'info replication\nsort_ro entries alpha\n' | redis-cli -h redis-replica | tr -d '\r' | grep -E '^role:|^[a-z]+$'
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: frontend
spec:
  replicas: 3
  selector:
    matchLabels: { app: guestbook }
  template:
    metadata:
      labels: { app: guestbook }
    spec:
      securityContext: { runAsUser: 33, runAsNonRoot: true }
      containers:
        - name: httpd
          image: debian/redis:7
          command: [httpd, -f, -h, /www, -p, "8080"]
          envFrom:
            - secretRef: { name: redis }
          ports:
            - containerPort: 8080
          securityContext: { readOnlyRootFilesystem: true }
          volumeMounts:
            - { name: scripts, mountPath: /www/cgi-bin }
      volumes:
        - name: scripts
          configMap: { name: frontend, defaultMode: 0555 }
---
apiVersion: v1
kind: Service
metadata:
  name: frontend
spec:
  type: LoadBalancer
  selector: { app: guestbook }
  ports:
    - { port: 80, targetPort: 8080 }

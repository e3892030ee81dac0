# What only real engines show, in one application. classic.test.ts deploys it.
apiVersion: v1
kind: Secret
metadata: { name: shop }
stringData: { password: correct horse }
---
apiVersion: v1
kind: ConfigMap
metadata: { name: pages }
data:
  greeting: hello
  farewell: goodbye
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: web }
spec:
  selector:
    matchLabels: { app: web }
  template:
    metadata:
      labels: { app: web }
    spec:
      securityContext: { runAsUser: 1000, runAsGroup: 1000, fsGroup: 2000 }
      initContainers:
        - name: render
          image: bb:1
          command: [sh, -c, 'echo "$(cat /pages/greeting) from $(id -u)" >/work/index.html']
          volumeMounts:
            - { name: site, mountPath: /work }
            - { name: pages, mountPath: /pages }
      containers:
        - name: web
          image: bb:1
          command: [sh, -c, "httpd -h /site -p $(POD_IP):8001 && exec httpd -f -h /site -p 8000"]
          ports:
            - { name: http, containerPort: 8000 }
            - { name: status, containerPort: 8001 }
          env:
            - name: POD_IP
              valueFrom:
                fieldRef: { fieldPath: status.podIP }
            - name: PASSWORD
              valueFrom:
                secretKeyRef: { name: shop, key: password }
          readinessProbe:
            httpGet: { path: /, port: status }
            periodSeconds: 1
            timeoutSeconds: 5
          lifecycle:
            postStart:
              exec:
                command: [sh, -c, echo started >/site/hook]
            preStop:
              exec:
                command: [wget, -qO-, "http://store-0.store:7000/cgi-bin/leave"]
          volumeMounts:
            - { name: site, mountPath: /site }
            - { name: pages, mountPath: /etc/pages }
      volumes:
        - name: site
          emptyDir: {}
        - name: pages
          configMap: { name: pages }
---
apiVersion: v1
kind: Service
metadata: { name: web }
spec:
  type: NodePort
  selector: { app: web }
  ports:
    - { port: 80, targetPort: http, nodePort: 30080 }
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: { name: web }
spec:
  rules:
    - host: shop.test
      http:
        paths:
          - path: /
            pathType: Prefix
            backend:
              service: { name: web, port: { number: 80 } }
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: store }
spec:
  serviceName: store
  replicas: 2
  selector:
    matchLabels: { app: store }
  template:
    metadata:
      labels: { app: store }
    spec:
      containers:
        - name: store
          image: bb:1
          command:
            - sh
            - -ec
            - |
              mkdir -p /data/cgi-bin
              hostname >/data/index.html
              printf '#!/bin/sh\necho left >/data/left\necho\n' >/data/cgi-bin/leave
              chmod +x /data/cgi-bin/leave
              exec httpd -f -h /data -p 7000
          readinessProbe:
            tcpSocket: { port: 7000 }
            periodSeconds: 1
            timeoutSeconds: 5
          volumeMounts:
            - { name: data, mountPath: /data }
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 1Mi }
---
apiVersion: v1
kind: Service
metadata: { name: store }
spec:
  clusterIP: None
  selector: { app: store }
  ports:
    - port: 7000
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: { name: store }
spec:
  podSelector:
    matchLabels: { app: store }
  ingress:
    - from:
        - podSelector:
            matchLabels: { app: web }
      ports:
        - port: 7000
---
apiVersion: v1
kind: Pod
metadata: { name: stranger }
spec:
  containers:
    - name: stranger
      image: bb:1
      command: [sleep, "3600"]

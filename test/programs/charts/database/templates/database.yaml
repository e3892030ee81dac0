{{- /* As popular charts do: a random password at the install, and the stored one afterwards. */}}
{{- $stored := lookup "v1" "Secret" .Release.Namespace "db-login" }}
apiVersion: v1
kind: Secret
metadata: { name: db-login }
data:
  password: {{ if $stored }}{{ $stored.data.password }}{{ else }}{{ randAlphaNum 16 | b64enc }}{{ end }}
---
apiVersion: v1
kind: Service
metadata: { name: db }
spec:
  selector: { app: db }
  ports: [{ port: 5432 }]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: { name: db }
spec:
  podSelector: { matchLabels: { app: db } }
  ingress:
    - from: [{ namespaceSelector: {}, podSelector: { matchLabels: { db-client: "true" } } }]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: db }
spec:
  serviceName: db
  selector: { matchLabels: { app: db } }
  template:
    metadata:
      labels: { app: db }
      annotations: { revision: "{{ .Release.Revision }}" }
    spec:
      containers:
        - name: postgres
          image: debian/postgresql:15
          readinessProbe: { exec: { command: [pg_isready, -h, 127.0.0.1] }, periodSeconds: 1, timeoutSeconds: 10 }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: login, mountPath: /run/secrets }
      volumes:
        - { name: login, secret: { secretName: db-login } }
  volumeClaimTemplates:
    - metadata: { name: data }
      spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Gi } } }

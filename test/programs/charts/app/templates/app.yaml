apiVersion: apps/v1
kind: Deployment
metadata: { name: app }
spec:
  replicas: 2
  selector: { matchLabels: { app: app } }
  template:
    metadata:
      labels: { app: app, db-client: "true" }
      annotations: { revision: "{{ .Release.Revision }}" }
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: app
          image: debian/postgresql:15
          command: [sleep, "3600"]
          env:
            - { name: PGHOST, value: db }
            - { name: PGUSER, value: postgres }
            - { name: PGPASSWORD, valueFrom: { secretKeyRef: { name: db-login, key: password } } }
          readinessProbe: { exec: { command: [psql, -c, select] }, periodSeconds: 1, timeoutSeconds: 10 }

{{- $old := lookup "v1" "Secret" .Release.Namespace "site" }}
apiVersion: v1
kind: Secret
metadata: {name: site}
data:
  password: {{ dig "data" "password" (randAlphaNum 16 | b64enc) $old }}
---
apiVersion: v1
kind: Service
metadata: {name: site}
spec: {selector: {app: site}, ports: [{port: 80}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: site}
spec:
  selector: {matchLabels: {app: site}}
  template:
    metadata: {labels: {app: site}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
        - name: site
          image: {{ .Values.image | quote }}
          command: [sh, -c, 'mkdir /site; echo {{ .Values.page }} $PASSWORD > /site/index.html; echo serving; httpd -f -h /site']
          env: [{name: PASSWORD, valueFrom: {secretKeyRef: {name: site, key: password}}}]
{{- if .Capabilities.APIVersions.Has "monitoring.coreos.com/v1" }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata: {name: site}
{{- end }}

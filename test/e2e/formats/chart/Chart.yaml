apiVersion: v2
name: site
version: 1.0.0
kubeVersion: ">=1.25.0-0"

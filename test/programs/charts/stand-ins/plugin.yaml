apiVersion: v1
type: postrenderer/v1
name: stand-ins
version: 1.0.0
runtime: subprocess
runtimeConfig:
  platformCommand:
    - command: ${NODE}
      args: ['${HELM_PLUGIN_DIR}/render.ts']

# What test/e2e/docker-tools.test.ts has Ansible deploy. Several settings equal their defaults on purpose.
- hosts: localhost
  connection: local
  gather_facts: false
  tasks:
    - community.docker.docker_swarm:
        advertise_addr: 10.77.0.1
        task_history_retention_limit: 5
        labels: { site: test }
    - community.docker.docker_node:
        hostname: h2
        labels: { zone: a }
    - community.docker.docker_network:
        name: web
        driver: overlay
        driver_options: { encrypted: 'true' }
        attachable: false
    - community.docker.docker_secret:
        name: key
        data: secret
    - community.docker.docker_config:
        name: page
        data: hello from the app
    - community.docker.docker_swarm_service:
        name: app
        image: '{{ image }}'
        command: httpd -f -p 80 -h /www
        init: true
        read_only: false
        networks: [web]
        secrets: [{ secret_name: key }]
        configs: [{ config_name: page, filename: /www/index.html }]
        placement: { constraints: [node.labels.zone == a] }
        restart_config: { condition: any, delay: 5s, max_attempts: 0, window: 0s }
        update_config: { parallelism: 1, delay: 0s, failure_action: pause, order: stop-first }
        rollback_config: { parallelism: 1, order: stop-first }
        labels:
          traefik.enable: 'true'
          traefik.http.routers.app.rule: Host(`app.test`)
          traefik.http.services.app.loadbalancer.server.port: '80'
    - community.docker.docker_swarm_service:
        name: traefik
        image: '{{ image }}'
        command:
          - /traefik
          - --global.checkNewVersion=false
          - --global.sendAnonymousUsage=false
          - --entryPoints.web.address=:80
          - --providers.providersThrottleDuration=100ms
          - --providers.swarm.exposedByDefault=false
          - --providers.swarm.refreshSeconds=1
        read_only: true
        networks: [web]
        publish: [{ published_port: 8000, target_port: 80 }]
        placement: { constraints: [node.role == manager] }
        mounts:
          - { source: '{{ traefik }}', target: /traefik, readonly: true }
          - { source: '{{ loader }}', target: '{{ loader }}', readonly: true }
          - { source: /var/run/docker.sock, target: /var/run/docker.sock, readonly: true }

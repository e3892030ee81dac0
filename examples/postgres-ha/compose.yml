# PostgreSQL on three nodes. See docs/guides/data/postgres-ha.md.
x-common: &common
  build: ./image
  image: postgres-ha:17
  init: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-members: &members
  replicas: 3
  x-identity: parallel
  x-disruption-budget: { max_unavailable: 1 }
  placement: { max_replicas_per_node: 1 }

services:
  etcd:
    <<: *common
    command: [start-etcd]
    environment:
      ETCD_NAME: "etcd-{{.Task.Ordinal}}"
      ETCD_HEARTBEAT_INTERVAL: "300"
      ETCD_ELECTION_TIMEOUT: "3000"
      ETCD_AUTO_COMPACTION_RETENTION: 1h
      ETCD_LOG_LEVEL: warn
    secrets: [etcd, patroni]
    volumes: ["etcd:/data"]
    networks: [members]
    x-probes:
      readiness: { http: { port: 2379, path: /health }, interval: 5s, timeout: 5s }
    deploy: *members

  db:
    <<: *common
    command: [with-secrets, patroni, /etc/patroni.yml]
    environment:
      PATRONI_NAME: "db-{{.Task.Ordinal}}"
      PATRONI_RESTAPI_CONNECT_ADDRESS: "db-{{.Task.Ordinal}}:8008"
      PATRONI_POSTGRESQL_CONNECT_ADDRESS: "db-{{.Task.Ordinal}}:5432"
      # Patroni takes the password from its environment only if the hosts are there too.
      PATRONI_ETCD3_HOSTS: etcd-0:2379,etcd-1:2379,etcd-2:2379
      PATRONICTL_CONFIG_FILE: /etc/patroni.yml
    depends_on: { etcd: { condition: service_healthy } }
    configs: [{ source: patroni, target: /etc/patroni.yml }]
    secrets: [postgres, replication, patroni]
    volumes:
      - data:/data
      - { type: tmpfs, target: /dev/shm, tmpfs: { size: 256m } }
    networks: [members]
    # Standbys are ready too: an update waits for every slot.
    x-probes:
      readiness: { http: { port: 8008, path: /readiness }, interval: 5s, timeout: 5s }
    x-hooks:
      pre_stop: { exec: [switch-over] }
    stop_grace_period: 2m
    deploy: *members

  primary:
    <<: *common
    command: [haproxy, -f, /etc/haproxy.cfg]
    configs: [{ source: haproxy, target: /etc/haproxy.cfg }]
    networks: [members, clients]
    deploy:
      replicas: 3
      placement: { max_replicas_per_node: 1 }

networks:
  # etcd's members do not authenticate each other, so attach nothing else.
  members:
  clients: { attachable: true }

volumes:
  etcd: { name: "${COMPOSE_PROJECT_NAME}_etcd-{{.Task.Ordinal}}" }
  data: { name: "${COMPOSE_PROJECT_NAME}_data-{{.Task.Ordinal}}" }

configs:
  patroni: { file: ./patroni.yml }
  haproxy: { file: ./haproxy.cfg }

secrets:
  postgres: { external: true, name: "${COMPOSE_PROJECT_NAME}_postgres" }
  replication: { external: true, name: "${COMPOSE_PROJECT_NAME}_replication" }
  patroni: { external: true, name: "${COMPOSE_PROJECT_NAME}_patroni" }
  etcd: { external: true, name: "${COMPOSE_PROJECT_NAME}_etcd" }

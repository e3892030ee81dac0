# Sentinel remembers servers by their addresses.
x-program: &program
  image: programs:1
  init: true
  restart: always
  environment: [RELEASE]

x-sentinel: &sentinel
  <<: *program
  depends_on: [primary]
  volumes: [/data]
  entrypoint: [sh, -ec]
  command:
    - |
      [ -e /data/conf ] || printf 'sentinel %s\n' 'resolve-hostnames yes' 'monitor main primary 6379 2' >/data/conf
      exec redis-sentinel /data/conf

services:
  primary:
    <<: *program
    command: redis-server --protected-mode no --dir /data --appendonly yes --appendfsync always
    volumes: [/data]
    deploy: { placement: { constraints: [node.role==manager] } }
  replica:
    <<: *program
    command: redis-server --protected-mode no --dir /data --appendonly yes --replicaof primary 6379
    volumes: [/data]
    deploy: { placement: { constraints: [node.role==worker] } }
  sentinel1: *sentinel
  sentinel2: *sentinel
  sentinel3: *sentinel

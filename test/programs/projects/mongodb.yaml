x-program: &program
  image: programs:1
  init: true
  restart: always
  environment: [RELEASE]
  command: /opt/bin/mongod --replSet main --bind_ip_all --dbpath /data --wiredTigerCacheSizeGB 0.25
  volumes: [/data]

services:
  one:
    <<: *program
    deploy: { placement: { constraints: [node.role==manager] } }
  two:
    <<: *program
    deploy: { placement: { constraints: [node.role==worker] } }
  three: *program

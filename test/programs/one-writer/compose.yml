x-server: &server
  image: witnessed/postgresql:1
  command: [sh, /bin/start-witnessed]
  secrets: [password]

services:
  local:
    <<: *server
    environment: { DATABASE: local, NODE: "{{.Node.Hostname}}", REVISION: "${REVISION}" }
    ports: ["5441:5432"]
    volumes: ["local:/data", "${BED}/witness:/witness"]
    deploy:
      restart_policy: { delay: 1s }
      placement: { constraints: [node.labels.local!=no], x-volume-affinity: required }
  fenced:
    <<: *server
    environment: { DATABASE: fenced, NODE: "{{.Node.Hostname}}", REVISION: "${REVISION}" }
    ports: ["5442:5432"]
    volumes: ["shared:/data", "${BED}/witness:/witness"]
    deploy:
      x-when-cut-off: stop
      restart_policy: { delay: 1s }
      update_config: { order: "${ORDER}" }
      placement: { constraints: [node.labels.fenced!=no] }

volumes:
  local:
  # A directory that all hosts see. The kernel ignores the type of a bind mount; to swarmd it is a network file system.
  shared:
    driver_opts: { type: nfs, o: bind, device: "${BED}/shared" }

secrets:
  password: { environment: PASSWORD }

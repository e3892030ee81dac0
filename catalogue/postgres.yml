x-package:
  name: postgres
  version: 1.0.0
  description: One PostgreSQL database server, with its data on a volume.
  options:
    IMAGE: { default: "postgres:17.11-trixie", description: "based on Debian; data belongs to one major version" }
    DATABASE: { default: app, description: created if it is missing }
    USER: { default: app, description: "created if it is missing, as the owner of a new database" }
    PASSWORD: { type: secret, generate: true, description: of that user }
    MEMORY: { default: 1G, description: reservation and limit }
    CPUS: { default: "0.25", description: reservation }
    SHARED_BUFFERS: { default: 256MB, description: about a quarter of the memory }
    MAX_CONNECTIONS: { type: integer, min: 10, default: 100 }
  notes: |
    On the network ${COMPOSE_PROJECT_NAME}_default, connect to postgresql://${USER}@${COMPOSE_PROJECT_NAME}:5432/${DATABASE}
    Read the password:
      swarmd exec ${COMPOSE_PROJECT_NAME}_server.1 cat /run/secrets/password
    Open a session as the superuser:
      swarmd exec -it ${COMPOSE_PROJECT_NAME}_server.1 psql

services:
  server:
    image: ${IMAGE}
    user: "999:999"
    entrypoint: [sh, /etc/swarmd/start.sh]
    command: [-c, "shared_buffers=${SHARED_BUFFERS}", -c, "max_connections=${MAX_CONNECTIONS}"]
    environment:
      PGDATA: /var/lib/postgresql/data/pgdata
      APP_DATABASE: ${DATABASE}
      APP_USER: ${USER}
    configs: [{ source: start, target: /etc/swarmd/start.sh }]
    secrets: [password]
    volumes:
      - { type: volume, source: data, target: /var/lib/postgresql/data, volume: { x-uid: 999, x-gid: 999 } }
      - { type: tmpfs, target: /dev/shm, tmpfs: { size: 256m } }
    networks:
      default: { aliases: ["${COMPOSE_PROJECT_NAME}"] }
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    # A fast shutdown, which does not wait for clients.
    stop_signal: SIGINT
    stop_grace_period: 2m
    healthcheck:
      test: [CMD, pg_isready, --host, 127.0.0.1]
      interval: 5s
      timeout: 10s
      retries: 12
      # Recovery after a crash can take long.
      start_period: 1h
    deploy:
      # Never two servers on one volume.
      x-identity: ordered
      placement: { x-volume-affinity: required }
      resources:
        reservations: { cpus: "${CPUS}", memory: "${MEMORY}" }
        limits: { memory: "${MEMORY}" }

networks:
  default: { attachable: true }

volumes:
  # A volume for each slot, so that a server that is added by mistake cannot open the data of the first.
  data: { name: "${COMPOSE_PROJECT_NAME}_data-{{.Task.Slot}}" }

secrets:
  password: { environment: PASSWORD }

configs:
  # The image's entry point sets a password only on an empty volume, so a later one would not work.
  start:
    content: |
      set -eu
      if [ ! -e "$$PGDATA" ]; then
        rm -rf "$$PGDATA.new"
        initdb --encoding=UTF8 --data-checksums --auth-local=peer --auth-host=scram-sha-256 "$$PGDATA.new"
        echo 'host all all all scram-sha-256' >>"$$PGDATA.new/pg_hba.conf"
        mv "$$PGDATA.new" "$$PGDATA"
      fi
      # Without a TCP port, and without statements in the log, since one has the password.
      pg_ctl start --timeout=3600 -o "-c listen_addresses= -c log_statement=none -c log_min_error_statement=panic"
      psql --quiet -v ON_ERROR_STOP=1 -v user="$$APP_USER" -v database="$$APP_DATABASE" <<'SQL'
      \set password `cat /run/secrets/password`
      SELECT format('CREATE ROLE %I LOGIN', :'user') WHERE NOT EXISTS (SELECT FROM pg_roles WHERE rolname = :'user') \gexec
      ALTER ROLE :"user" PASSWORD :'password';
      SELECT format('CREATE DATABASE %I OWNER %I', :'database', :'user')
        WHERE NOT EXISTS (SELECT FROM pg_database WHERE datname = :'database') \gexec
      SQL
      pg_ctl stop --timeout=3600
      exec postgres -c listen_addresses='*' "$$@"

x-program: &program
  image: programs:1
  init: true
  restart: always
  environment: [RELEASE]

services:
  db:
    <<: *program
    user: postgres
    stop_signal: SIGINT
    volumes: [db:/var/lib/postgresql]
    entrypoint: [sh, -ec]
    command:
      - |
        export PATH=/usr/lib/postgresql/15/bin:$$PATH PGDATA=/var/lib/postgresql/data
        [ -e $$PGDATA ] || { initdb -E UTF8; echo 'host all all all trust' >>$$PGDATA/pg_hba.conf; }
        exec postgres -h '*' -k /tmp
  git:
    <<: *program
    depends_on: [db]
    volumes: [git:/data]
    configs: [app.ini]
    entrypoint: [sh, -ec]
    command: ['[ -e /data/app.ini ] || cat /app.ini >/data/app.ini; exec gitea -w /data -c /data/app.ini web']

volumes:
  db:
  git:

configs:
  app.ini:
    content: |
      I_AM_BEING_UNSAFE_RUNNING_AS_ROOT = true
      [server]
      OFFLINE_MODE = true
      DISABLE_SSH = true
      [security]
      INSTALL_LOCK = true
      [database]
      DB_TYPE = postgres
      HOST = db:5432
      NAME = postgres
      USER = postgres
      [cron.update_checker]
      ENABLED = false

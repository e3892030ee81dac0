scope: postgres
restapi: { listen: "0.0.0.0:8008" }
watchdog: { mode: "off" }

# Read only when the database is created. Afterwards, use `patronictl edit-config`.
bootstrap:
  initdb: [data-checksums, { encoding: UTF8 }]
  dcs:
    ttl: 30
    loop_wait: 5
    retry_timeout: 10
    # A commit waits for a standby, even if there is none, and only that standby can take over.
    synchronous_mode: true
    synchronous_mode_strict: true
    # The primary outlasts an outage of etcd while it reaches all other members.
    failsafe_mode: true
    postgresql: { use_pg_rewind: true }

postgresql:
  listen: "0.0.0.0:5432"
  data_dir: /data/postgres
  pgpass: /tmp/pgpass
  parameters: { unix_socket_directories: /tmp }
  basebackup: { checkpoint: fast }
  pg_hba:
    - local all all trust
    - host all all all scram-sha-256
    - host replication replicator all scram-sha-256

x-client: &client
  build: ./web
  init: true
  environment: { PGHOST: db, PGUSER: postgres, PGPASSWORD: '${PASSWORD:?}' }

services:
  db:
    image: 10.77.0.254:5000/postgres:15
    restart: always
    volumes: [data:/data]
    secrets: [password]
    healthcheck: { test: [CMD, pg_isready, -h, 127.0.0.1] }
    deploy:
      placement: { constraints: [node.hostname==h3] }
  migrate:
    <<: *client
    command: [psql, -1, -v, ON_ERROR_STOP=1, -f, /app/schema.sql]
    depends_on:
      db: { condition: service_healthy }
  web:
    <<: *client
    volumes: [./conf:/etc/shop:ro]
    depends_on:
      migrate: { condition: service_completed_successfully }
    x-routes: ['http://${SITE:-shop.test}=80']
    deploy: { replicas: 2 }

volumes:
  data:

secrets:
  password: { environment: PASSWORD }

x-program: &program
  image: programs:1
  init: true
  restart: always

services:
  db:
    <<: *program
    # As the official image does, it creates a database in an empty directory, which would hide a loss.
    command:
      - sh
      - -ec
      - |
        [ -d /var/lib/mysql/mysql ] || mariadb-install-db --user=mysql --skip-test-db
        exec mariadbd --user=mysql --bind-address=0.0.0.0 --socket=/tmp/sock --pid-file=/tmp/pid \
          --init-file=/docker-entrypoint-initdb.d/init.sql
    volumes:
      - ./data:/var/lib/mysql
      - ./init.sql:/docker-entrypoint-initdb.d/init.sql
    healthcheck: { test: mariadb-admin --socket=/tmp/sock ping, interval: 5s, start_period: 5m }
  web:
    <<: *program
    command: php -S 0.0.0.0:80 -t /usr/share/wordpress
    ports: ["8080:80"]
    volumes:
      - uploads:/usr/share/wordpress/uploads
      - ./settings.php:/etc/wordpress/config-default.php:ro
    depends_on: { db: { condition: service_healthy } }

volumes:
  uploads:

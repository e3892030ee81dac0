x-program: &program
  image: programs:1
  init: true
  restart: always
  environment: [RELEASE]

services:
  db:
    <<: *program
    command: mariadbd --user=mysql --bind-address=0.0.0.0 --socket=/tmp/sock --pid-file=/tmp/pid --init-file=/init.sql
    configs: [init.sql]
    volumes: [data:/var/lib/mysql]
    healthcheck: { test: mariadb-admin --socket=/tmp/sock ping }
  web:
    <<: *program
    command: php -S 0.0.0.0:80 -t /usr/share/wordpress
    configs: [{ source: settings, target: /etc/wordpress/config-default.php }]
    depends_on: { db: { condition: service_healthy } }

volumes:
  data:

configs:
  init.sql:
    content: |
      create database if not exists wordpress;
      grant all on wordpress.* to wordpress identified by 'sesame';
  settings:
    content: |
      <?php
      define('DB_HOST', 'db');
      define('DB_PASSWORD', 'sesame');
      define('WP_HTTP_BLOCK_EXTERNAL', true);
      define('DISABLE_WP_CRON', true);

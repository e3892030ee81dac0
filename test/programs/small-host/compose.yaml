name: blog

x-program: &program
  image: blog:1
  init: true
  restart: always

services:
  db:
    <<: *program
    command: mariadbd --user=mysql --bind-address=0.0.0.0 --socket=/tmp/sock --pid-file=/tmp/pid --init-file=/init.sql
    configs: [init.sql]
    volumes: [data:/var/lib/mysql]
    healthcheck: { test: mariadb-admin --socket=/tmp/sock ping, interval: 5s, start_period: 5m }
  # Apache with mod_php, as in the official image.
  web:
    <<: *program
    command: [sh, -ec, ". /etc/apache2/envvars; mkdir -p $$APACHE_RUN_DIR; exec apache2 -DFOREGROUND"]
    environment: [RELEASE]
    configs:
      - { source: settings, target: /etc/wordpress/config-default.php }
      - { source: site, target: /etc/apache2/sites-available/000-default.conf }
    volumes: [uploads:/var/lib/wordpress/wp-content/uploads]
    x-routes: [blog.test=80]
    depends_on: { db: { condition: service_healthy } }

volumes:
  data:
  uploads:

configs:
  init.sql: { file: ../drill/blog/init.sql }
  site:
    content: |
      ServerName blog.test
      DocumentRoot /usr/share/wordpress
  settings: { file: ../drill/blog/settings.php }

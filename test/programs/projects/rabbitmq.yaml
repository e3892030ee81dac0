# RabbitMQ keeps its queues in a directory that is named after its host.
x-program: &program
  image: programs:1
  init: true
  restart: always
  environment: [RELEASE]

services:
  broker:
    <<: *program
    user: rabbitmq
    command: /usr/lib/rabbitmq/bin/rabbitmq-server
    volumes: [data:/var/lib/rabbitmq]

volumes:
  data:

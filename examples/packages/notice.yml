# A package that runs anywhere, as plain processes:
#
#   swarmd package describe examples/packages/notice.yml
#   swarmd package install examples/packages/notice.yml --set MESSAGE="Back at noon"
x-package:
  name: notice
  version: 1.0.0
  description: Answers every request with one message, such as during maintenance.
  options:
    MESSAGE: { description: what visitors read }
    STATUS: { choices: [200, 404, 503], default: 503, description: HTTP status of the answer }
    PORT: { type: integer, min: 1, max: 65535, default: 8081, description: published on every node }
    REPLICAS: { type: integer, min: 1, default: 2 }
  notes: The notice is at port ${PORT} of every node.

services:
  web:
    runtime: process
    command:
      - node
      - -e
      - |
        const { MESSAGE, STATUS, PORT } = process.env;
        const headers = { 'content-type': 'text/plain; charset=utf-8', connection: 'close' };
        require('node:http')
          .createServer((_, response) => response.writeHead(Number(STATUS), headers).end(MESSAGE + '\n'))
          .listen(PORT);
    environment:
      MESSAGE: ${MESSAGE}
      STATUS: ${STATUS}
    ports:
      - "${PORT}:80"
    deploy:
      replicas: ${REPLICAS}
      update_config: { order: start-first, monitor: 1s, failure_action: rollback }

#!/bin/sh
# Answers with the versions of the code and the configuration. A POST first stores a row, and needs the newest column.
set -u
if [ "$REQUEST_METHOD" = POST ]; then
  if ! problem=$(psql -Xqc "insert into orders (id) values ($QUERY_STRING) returning $(cat /app/column)" 2>&1); then
    printf 'Status: 500 Failed\r\n\r\n%s' "$problem"
    exit
  fi
fi
body="$(cat /app/version)/$(cat /etc/shop/version)"
# httpd closes the connection without saying so.
printf 'Connection: close\r\nContent-Type: text/plain\r\nContent-Length: %s\r\n\r\n%s' "${#body}" "$body"

#!/bin/sh
# The application of the workday test. Its argument is a role. Over HTTP, it reports what it sees and takes orders.
set -u
CODE='' DEFECT=''
[ ! -e /app/version ] || . /app/version

open_rows() { echo "$SELF" >/data/writer && touch /data/rows && exec 3>>"/data/${DATABASE_FILE:-PG_VERSION}"; }
list_rows() { cat /data/rows 2>/dev/null || true; }
add_row() { [ -e /data/writer ] && echo "$1" >>/data/rows; }
close_rows() { :; }
keep_running() { wait; }
[ ! -e /app/postgres.sh ] || . /app/postgres.sh

# A database writes its name into /data/writer when it starts. If it later finds another name, two were writing.
notice_second_writer() {
  read -r writer 2>/dev/null </data/writer || return 0
  [ "$writer" = "$SELF" ] || [ -e /data/overlap ] || echo "$writer started while $SELF was writing" >/data/overlap
}

fact() {
  printf '%s=' "$1"
  shift
  echo $(cat "$@" 2>/dev/null)
}

report() {
  printf '%s\n' "code=$CODE" "greeting=${GREETING:-}" "password=${DB_PASSWORD:-}" "key=${API_KEY:-}"
  if [ "$ROLE" = db ]; then
    notice_second_writer
    # A server that does not answer has lost no rows, so the report ends early. That must not hide a second writer.
    rows=$(list_rows) || [ -e /data/overlap ] || return
    echo "rows=$(echo $rows)"
    fact overlap /data/overlap
  else
    fact page /site/page.txt
    fact baked /app/build.env
    fact leaked /app/test.pem
    if [ ! -d /storage/logs ]; then echo logs=missing; elif [ -w /storage/logs ]; then echo logs=writable; else echo logs=read-only; fi
  fi
}

order() {
  if [ "$ROLE" = web ]; then
    echo "code=$CODE"
    exec timeout 8 wget -qO- "http://$DB_HOST:8000/cgi-bin/witness?$1"
  fi
  notice_second_writer
  [ ! -e /tmp/sick ] && add_row "$1" && echo "stored=$1"
}

stop() {
  [ "$ROLE" != db ] || { sleep "$STOP_SECONDS"; close_rows; notice_second_writer; }
  exit 0
}

if [ -n "${GATEWAY_INTERFACE:-}" ]; then
  printf 'Content-Type: text/plain\r\n\r\n'
  if [ "$QUERY_STRING" = report ]; then report; else order "$QUERY_STRING"; fi
  exit
fi

export ROLE=$1
trap stop TERM
[ "$ROLE" != web ] || [ "$(cat /site/page.txt 2>/dev/null)" != -1 ] || { echo 'error: the page is broken' >&2; exit 1; }
case $ROLE:$DEFECT in
  report:*) [ -z "${FAILURE:-}" ] || { echo "error: $FAILURE" >&2; exit 1; }; report; exit ;;
  health:*) [ ! -e /tmp/sick ] && exec nc 127.0.0.1 8000 </dev/null; exit 1 ;;
  web:crashes | migrate:migration) echo "error: version $CODE is broken" >&2; exit 1 ;;
  migrate:*) exit 0 ;;
  web:hangs) sleep 86400 & wait ;;
  db:*)
    export SELF=$(cut -c1-8 /proc/sys/kernel/random/uuid)
    open_rows || exit 1
    ;;
esac
echo "$ROLE $CODE has started"
httpd -f -p 8000 -h /www &
keep_running

# Replaces the witness's functions for rows. As in the official image, the mounted directory is PGDATA.
sql() { psql -h /tmp -U postgres -XqAtc "$1"; }
list_rows() { sql 'select number from orders'; }
add_row() { sql "insert into orders values ($1)"; }
close_rows() { [ -z "${SERVER:-}" ] || { kill -INT "$SERVER"; wait "$SERVER"; }; }

open_rows() {
  chown -R postgres /data && chmod 700 /data || return
  [ -s /data/PG_VERSION ] || su postgres -c "$(which initdb) --no-sync --no-locale --auth=trust /data" || return
  echo "$SELF" >/data/writer || return
  su postgres -c "exec $(which postgres) -D /data -h '' -k /tmp" &
  SERVER=$!
  until sql 'create table if not exists orders (number integer)' 2>/dev/null; do
    kill -0 "$SERVER" && sleep 0.2 || return
  done
}

# The container ends with its server.
keep_running() { wait "$SERVER"; }

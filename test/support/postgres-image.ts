/** An image with the PostgreSQL of this machine's Debian package, and busybox. */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import {
  busyboxEntries,
  importImage,
  programEntries,
  rootEntries,
} from '../../examples/voting/lib/node-image.ts';
import type { TarEntry } from '../../examples/voting/lib/tar.ts';
import { POSTGRES_HOME } from './needs.ts';
import type { Engine } from '../e2e/lib/engine.ts';

const SHARE = POSTGRES_HOME.replace('/lib/', '/share/');
const PROGRAMS = ['postgres', 'initdb', 'psql', 'pg_ctl', 'pg_isready', 'pg_dump', 'pgbench'];
const MODULES = ['plpgsql.so', 'dict_snowball.so'];

/** Creates the database on an empty volume, with the password in a secret, and runs the server. */
const START = `set -e
if [ ! -e /data/pg/PG_VERSION ]; then
  mkdir -p /data/pg && chown postgres /data/pg
  su postgres -c "${POSTGRES_HOME}/bin/initdb --no-sync --no-locale --auth=scram-sha-256 --pwfile=/run/secrets/password /data/pg"
  echo 'host all all all scram-sha-256' >>/data/pg/pg_hba.conf
fi
exec su postgres -c "exec ${POSTGRES_HOME}/bin/postgres -D /data/pg -h '*' -k /tmp"
`;

/** Selects `t` if the tables of pgbench agree. Run pgbench with `-n`, or it empties its history. */
export const PGBENCH_BALANCED = `select coalesce(sum(delta), 0) = all (array[
  (select sum(abalance) from pgbench_accounts),
  (select sum(tbalance) from pgbench_tellers),
  (select sum(bbalance) from pgbench_branches)]) from pgbench_history`;

function filesBelow(directory: string): TarEntry[] {
  return readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile() && !/\/(man|extension)\b/.test(entry.parentPath))
    .map(({ parentPath, name }) => copyOf(join(parentPath, name)));
}

function copyOf(from: string): TarEntry {
  return { kind: 'file', path: from.slice(1), from };
}

/** The image's files. `more` replaces or adds some. */
export function postgresEntries(more: readonly TarEntry[]): Iterable<TarEntry> {
  const entries: TarEntry[] = [
    ...rootEntries(),
    ...busyboxEntries(),
    { kind: 'text', path: 'etc/passwd', text: 'root:x:0:0::/root:/bin/sh\npostgres:x:70:70::/tmp:/bin/sh\n' },
    { kind: 'text', path: 'etc/group', text: 'root:x:0:\npostgres:x:70:\n' },
    { kind: 'text', path: 'bin/start-postgres', text: START },
    ...PROGRAMS.map((name) => `${POSTGRES_HOME}/bin/${name}`).flatMap((path) =>
      programEntries(path, path.slice(1)),
    ),
    ...MODULES.map((name) => copyOf(`${POSTGRES_HOME}/lib/${name}`)),
    ...['plpgsql.control', 'plpgsql--1.0.sql'].map((name) => copyOf(`${SHARE}/extension/${name}`)),
    ...filesBelow(SHARE),
    copyOf('/usr/share/zoneinfo/UTC'),
    ...more,
  ];
  // Engines reject an archive that names a path twice.
  return new Map(entries.map((entry) => [entry.path, entry])).values();
}

/** Makes `image` on the engine. Its containers run a server on the volume at /data. `more` replaces or adds files. */
export async function makePostgresImage(
  engine: Engine,
  image: string,
  more: readonly TarEntry[] = [],
): Promise<void> {
  await importImage(engine.socketPath, image, postgresEntries(more), {
    command: ['/bin/sh', '/bin/start-postgres'],
    environment: { PATH: `/bin:${POSTGRES_HOME}/bin` },
    stopSignal: 'SIGINT',
  });
}

/** The running example of the guides, with stand-ins for its images. PostgreSQL is the real program. */
import { busyboxEntries, importImage, rootEntries } from '../../../../examples/voting/lib/node-image.ts';
import type { TarEntry } from '../../../../examples/voting/lib/tar.ts';
import { makePostgresImage } from '../../../support/postgres-image.ts';
import { publishImages } from './registry.ts';
import type { Machine, Scene } from './scene.ts';

export const SHOP_FILE = `name: shop
services:
  web:
    image: registry.example.com/shop:1.0
    ports: ["8080:80"]
    healthcheck:
      test: wget -q -O /dev/null http://127.0.0.1/
      interval: 2s
    deploy:
      replicas: 2
  db:
    image: postgres:15
    environment:
      POSTGRES_PASSWORD: \${DB_PASSWORD}
    volumes:
      - data:/var/lib/postgresql/data
volumes:
  data:
`;

/** Has the official image's directory and its variables for the password, the user and the database. */
const START_POSTGRES = `set -e
export PGDATA=/var/lib/postgresql/data
bin=$(dirname "$(which postgres)") user=\${POSTGRES_USER:-postgres}
mkdir -p $PGDATA /var/run/postgresql
chown postgres $PGDATA /var/run/postgresql
chmod 700 $PGDATA
if [ ! -e $PGDATA/PG_VERSION ]; then
  echo "\${POSTGRES_PASSWORD:-$(cat "$POSTGRES_PASSWORD_FILE")}" >/tmp/password
  su postgres -c "$bin/initdb --no-sync --no-locale -A trust -U $user --pwfile=/tmp/password"
  echo 'host all all all scram-sha-256' >>$PGDATA/pg_hba.conf
  name=\${POSTGRES_DB:-$user}
  [ $name = postgres ] || echo "create database $name" | su postgres -c "$bin/postgres --single postgres"
fi
exec su postgres -c "exec $bin/postgres -h '*'"
`;

/** An image of busybox whose containers run `script`. */
export async function makeScriptImage(
  { engine }: Machine,
  image: string,
  script: string,
  more: readonly TarEntry[] = [],
): Promise<void> {
  await importImage(engine.socketPath, image, [...rootEntries(), ...busyboxEntries(), ...more], {
    command: ['sh', '-c', script],
    environment: { PATH: '/bin' },
  });
}

/** A script that serves `text` on port 80. */
export function serving(text: string): string {
  return `cd /tmp; echo "${text}" >index.html; echo listening on port 80; trap exit TERM; httpd -f & wait $!`;
}

/** Versions 1.0 and 1.1 of the shop work. Version 1.2 exits at its start. */
export async function makeShopImages(machine: Machine): Promise<void> {
  const scripts = {
    '1.0': serving('Shop 1.0'),
    '1.1': serving('Shop 1.1'),
    '1.2': 'echo "error: PAYMENT_KEY is not set" >&2; exit 1',
  };
  for (const [version, script] of Object.entries(scripts))
    await makeScriptImage(machine, `registry.example.com/shop:${version}`, script);
  await makePostgresImage(machine.engine, 'postgres:15', [
    { kind: 'text', path: 'bin/start-postgres', text: START_POSTGRES },
  ]);
}

/** Publishes the images, and writes the project's files in server1's ~/shop, where commands then run. */
export async function prepareShop(scene: Scene, file = SHOP_FILE): Promise<void> {
  await makeShopImages(scene.on('server1'));
  await publishImages(scene);
  await scene.sh('mkdir ~/shop; cd ~/shop; echo DB_PASSWORD=example >.env; cat >compose.yaml', file);
}

/** PostgreSQL and Redis, as a client in another stack sees them. */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { TarEntry } from '../../../examples/voting/lib/tar.ts';
import { containerOf, eventually, type TrialCluster } from '../../e2e/formats/trial-cluster.ts';
import { makePostgresImage } from '../../support/postgres-image.ts';
import { makeDebianImages } from '../debian-images.ts';

const AWKWARD_PASSWORD = String.raw`it's "$1" \n #%`;

interface Store {
  readonly name: string;
  readonly image: string;
  /** The variable in which the client takes the password. */
  readonly variable: string;
  /** Shell commands; `read` prints `kept` after `write`. */
  readonly write: string;
  readonly read: string;
  readonly refusal: RegExp;
}

/** Checks that data outlasts a killed task, a new password and a new installation. */
async function keepsData(cluster: TrialCluster, store: Store): Promise<void> {
  const { name, image, variable, write, read } = store;
  const service = `${name}_server`;
  const install = (): Promise<string> =>
    cluster.swarmd('package', 'install', '--strict', name, '--set', `IMAGE=${image}`);
  /** Deploys a client with the network and the secret, as docs/guides/catalogue.md shows. */
  const connect = async (secret: string): Promise<(script: string) => Promise<string>> => {
    const file = join(cluster.manager.dataDir, '..', 'client.json');
    const client = {
      image,
      entrypoint: ['sleep', 'infinity'],
      stop_signal: 'SIGKILL',
      networks: ['store'],
      secrets: [{ source: 'password', 'x-variable': variable }],
    };
    const networks = { store: { external: true, name: `${name}_default` } };
    const secrets = { password: { external: true, name: secret } };
    writeFileSync(file, JSON.stringify({ services: { client }, networks, secrets }));
    await cluster.swarmd('stack', 'deploy', '--detach=false', '--resolve-image=never', '-c', file, 'user');
    const [task] = await cluster.ready('user_client', 1);
    return (script) => cluster.sh(task, `{ ${script}; } 2>&1 | cat`);
  };
  const expectData = (run: (script: string) => Promise<string>): Promise<void> =>
    eventually('the data', async () => assert.equal(await run(`timeout 5 ${read}`), 'kept'));

  await install();
  const [first] = await cluster.ready(service, 1);
  const run = await connect(`${name}.PASSWORD`);
  await run(write);
  await expectData(run);
  assert.match(await run(`${variable}=wrong ${read}`), store.refusal);

  await cluster.nodeOf(first).docker('kill', containerOf(first));
  await eventually('a replacement', async () =>
    assert.notEqual((await cluster.ready(service, 1))[0]?.id, first?.id),
  );
  await expectData(run);

  await cluster.swarmd('package', 'upgrade', '--detach=false', name, '--set', `PASSWORD=${AWKWARD_PASSWORD}`);
  await eventually('the old password to be refused', async () =>
    assert.match(await run(read), store.refusal),
  );
  await expectData(await connect(`${name}.PASSWORD.v2`));

  const uninstall = async (): Promise<void> => {
    await cluster.swarmd('stack', 'rm', '--detach=false', 'user');
    await cluster.swarmd('package', 'uninstall', name);
  };
  await uninstall();
  await install();
  await expectData(await connect(`${name}.PASSWORD`));
  await uninstall();
}

export async function postgresKeepsData(cluster: TrialCluster): Promise<void> {
  const image = 'debian/postgresql:15';
  const officialLayout: TarEntry[] = [
    {
      kind: 'text',
      path: 'etc/passwd',
      text: 'root:x:0:0::/root:/bin/sh\npostgres:x:999:999::/var/lib/postgresql:/bin/sh\n',
    },
    { kind: 'folder', path: 'var/run/postgresql', mode: 0o1777 },
  ];
  await Promise.all(cluster.nodes.map(({ engine }) => makePostgresImage(engine, image, officialLayout)));
  const psql = 'psql postgresql://app@postgres:5432/app -At -c';
  await keepsData(cluster, {
    name: 'postgres',
    image,
    variable: 'PGPASSWORD',
    write: `${psql} "create table notes as select 'kept' as body"`,
    read: `${psql} 'table notes'`,
    refusal: /password authentication failed/,
  });
}

export async function redisKeepsData(cluster: TrialCluster): Promise<void> {
  const image = 'debian/redis:7';
  await makeDebianImages(
    cluster.nodes.map(({ engine }) => engine),
    {
      packages: ['redis-tools', 'libjemalloc2', 'liblzf1', 'libatomic1'],
      // Debian's redis-server is a link to this program, which goes by its name.
      programs: { 'redis-server': 'redis-check-rdb', 'redis-cli': 'redis-cli' },
      images: [image],
    },
  );
  await keepsData(cluster, {
    name: 'redis',
    image,
    variable: 'REDISCLI_AUTH',
    write: 'redis-cli -u redis://redis:6379 set note kept',
    read: 'redis-cli -u redis://redis:6379 get note',
    refusal: /NOAUTH/,
  });
}

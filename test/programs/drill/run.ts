/**
 * `npm run test:slow -- drill`: two machines with WordPress and a chart's PostgreSQL are destroyed under
 * writes. Two others take over from the default target, the second only after the first serves everything.
 */
import assert from 'node:assert/strict';
import { cpSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { Daemon } from '../../e2e/lib/daemon.ts';
import { Engine } from '../../e2e/lib/engine.ts';
import { type Host, makeTestBed, type TestBed } from '../../e2e/lib/hosts.ts';
import { type BackupServer, startS3 } from '../../support/backup-servers.ts';
import { missingFor, thisMachine } from '../../support/needs.ts';
import { makePostgresImage } from '../../support/postgres-image.ts';
import { waitFor } from '../../support/wait.ts';
import { step } from '../cluster.ts';
import { applications } from '../projects/applications.ts';
import { programsArchive } from '../projects/image.ts';

const PATIENT = { timeoutMs: 360_000, everyMs: 2_000 };
/** The command that runs a query in each database, by the filter that finds its container. */
const CLIENTS = {
  'label=com.docker.swarm.service.name=blog_db': 'mariadb --socket=/tmp/sock -N wordpress -e',
  'ancestor=debian/postgresql:15':
    'PGPASSWORD=$(cat /run/secrets/password) psql -h 127.0.0.1 -U postgres -XAtc',
};
/** The larger half of the programs' image. */
const UNUSED = ['opt', 'var/lib/mysql/?*', '*/postgresql', 'usr/bin/gitea', '*/libLLVM*', 'usr/share/locale'];

class Machine {
  readonly host: Host;
  readonly engine: Engine;
  readonly daemon: Daemon;
  /** All that was typed here. The checks ask the engine and the applications instead. */
  readonly commands: string[] = [];

  constructor(host: Host) {
    this.host = host;
    this.engine = new Engine(host);
    this.daemon = new Daemon(host, 'node');
    this.daemon.readyTimeoutMs = PATIENT.timeoutMs;
  }

  docker(...args: string[]): Promise<string> {
    return this.host.run(['docker', '-H', `unix://${this.engine.socketPath}`, ...args], PATIENT);
  }

  async containers(...flags: string[]): Promise<string[]> {
    return (await this.docker('ps', '-q', ...flags)).match(/\S+/g) ?? [];
  }

  async start(verb: string, ...args: string[]): Promise<void> {
    this.commands.push(verb);
    const flags = [
      '--advertise-addr',
      this.host.address,
      '--engine-host',
      `unix://${this.engine.socketPath}`,
    ];
    await this.daemon.start(verb, ...args, ...flags);
  }

  async join({ daemon, host }: Machine): Promise<void> {
    const { worker } = await daemon.call('cluster.tokens', { rotate: null });
    await this.start('join', '--token', worker, host.address);
  }

  async swarmd(verb: string, ...args: string[]): Promise<string> {
    this.commands.push(verb);
    const { code, stdout, stderr } = await this.daemon.cli([verb, ...args], PATIENT);
    assert.equal(code, 0, stdout + stderr);
    return stdout;
  }

  async destroy(): Promise<void> {
    this.daemon.destroy();
    await this.host.run(['ip', 'link', 'set', 'eth0', 'down']);
    await this.engine.removeContainers();
    await this.engine.stop();
    for (const path of ['blog', 'engine/data/volumes'])
      rmSync(join(this.host.directory, path), { recursive: true, force: true });
  }
}

let bed: TestBed;
let s3: BackupServer;
let machines: Machine[];

before(async () => {
  const needs = ['hosts', 'postgres', 'helm', 'restic', 's3'] as const;
  assert.deepEqual(
    needs.flatMap((need) => missingFor(need, thisMachine)),
    [],
    'this machine lacks what the test needs',
  );
  const archive = await programsArchive();
  bed = await makeTestBed({ hosts: 4 });
  s3 = await startS3(bed.client);
  machines = bed.hosts.map((host) => new Machine(host));
  // This stands for an image of a registry, which no backup has.
  const prepare = async (machine: Machine): Promise<void> => {
    await machine.engine.start();
    await makePostgresImage(machine.engine, 'debian/postgresql:15');
  };
  await Promise.all(machines.map(prepare));
  // Only the backup brings this one to the new machines.
  const { host, engine } = machines[0] as Machine;
  const script = `tar --delete --wildcards ${UNUSED.map((one) => `'./${one}'`).join(' ')} <"$0" | docker -H "$1" import - programs:1`;
  await host.run(['sh', '-ec', script, archive, `unix://${engine.socketPath}`], PATIENT);
});
after(() => bed.remove());

function file(name: string, text?: string): string {
  const path = join(bed.client.directory, name);
  if (text !== undefined) writeFileSync(path, text, { mode: 0o600 });
  return path;
}

/** Runs a script in the container of each database, once that succeeds. */
function inDatabases(
  site: Machine[],
  script: (client: string) => string,
  ...flags: string[]
): Promise<string[]> {
  const results = Object.entries(CLIENTS).map(([filter, client]) =>
    waitFor(
      `the database with ${filter}`,
      async () => {
        for (const machine of site)
          for (const id of await machine.containers('-f', filter))
            return [await machine.docker('exec', ...flags, id, 'sh', '-ec', script(client))];
        return undefined;
      },
      PATIENT,
    ),
  );
  return Promise.all(results).then((all) => all.flat());
}

/** The rows are numbered from 1, and none may be missing. */
async function rowCounts(site: Machine[]): Promise<number[]> {
  const answers = await inDatabases(site, (client) => `${client} 'select count(*), max(n) from ticks'`);
  return answers.map((answer) => {
    const [count = 0, highest] = answer.match(/\d+/g)?.map(Number) ?? [];
    assert.equal(count, highest);
    return count;
  });
}

async function expectBlog({ host }: Machine): Promise<void> {
  const get = (path: string): Promise<string> =>
    waitFor(
      path,
      () => bed.client.run(['curl', '-fsS', '-m', '20', `http://${host.address}:8080/${path}`]),
      PATIENT,
    );
  assert.match(await get('?rest_route=/'), /"name":"kept"/);
  assert.equal(await get('uploads/photo.txt'), 'kept\n');
}

/** The volumes, in sets that share a node. */
async function layout({ daemon }: Machine): Promise<string[]> {
  const { volumes } = await daemon.call('volume.list', { name: null });
  const byNode = Map.groupBy(
    volumes.filter(({ managed }) => managed),
    ({ managed }) => managed?.[0]?.nodeId,
  );
  return Array.from(byNode.values(), (all) =>
    all
      .map(({ name }) => name)
      .sort()
      .join(' '),
  ).sort();
}

test('everything serves again after one command', async (t) => {
  const [first, second, third, fourth] = machines as [Machine, Machine, Machine, Machine];
  let site = [first, second];
  let [least, most, together]: [number[], number[], string[]] = [[], [], []];
  t.after(async () => {
    if (t.passed) return;
    const { daemon } = site[0] as Machine;
    for (const noun of ['volume', 'service']) t.diagnostic(await daemon.run(noun, 'ls').catch(String));
    for (const stack of ['blog', 'shop'])
      t.diagnostic(await daemon.run('stack', 'ps', '--no-trunc', stack).catch(String));
    for (const { host, daemon: own } of site) t.diagnostic(`${host.name}:\n${own.log().slice(-8_000)}`);
    const { volumes } = await daemon.call('volume.list', { name: null });
    for (const { id } of volumes.flatMap(({ managed }) => managed?.[0]?.operations[0] ?? []))
      t.diagnostic(JSON.stringify(await daemon.call('volume.operation', { ref: id })));
  });

  await step(t, 'a project and a chart run, and write all the time', async () => {
    await first.start('init', '--kube-api-addr', `${first.host.address}:6443`);
    const project = join(first.host.directory, 'blog');
    cpSync(join(import.meta.dirname, 'blog'), project, { recursive: true });
    await first.swarmd('up', '-f', join(project, 'compose.yaml'));
    const install = `${applications.wordpress.write}; echo kept >/usr/share/wordpress/uploads/photo.txt`;
    await waitFor('WordPress', () => first.swarmd('exec', 'blog_web', 'sh', '-ec', install), PATIENT);
    await second.join(first);
    await expectBlog(second);
    const env = { KUBECONFIG: file('kubeconfig', await first.swarmd('kubeconfig')), HOME: bed.directory };
    const chart = join(import.meta.dirname, '../charts/database');
    await bed.client.run(['helm', 'install', '-n', 'shop', 'database', chart, '--wait'], { ...PATIENT, env });
    await inDatabases(site, (client) => `${client} 'create table ticks as select 1 as n'`);
    const writer = (client: string): string =>
      `for n in $(seq 2 9000); do ${client} "insert into ticks values ($n)"; sleep 0.2; done`;
    await inDatabases(site, writer, '-d');
  });

  await step(t, 'the default target takes all data', async () => {
    const lines = Object.entries(s3.credentials).map((entry) => entry.join('='));
    await first.swarmd('secret', 'create', 's3', file('s3.env', lines.join('\n')));
    await first.swarmd('backup-target', 'create', '--default', 'offsite', s3.url, '--credentials', 's3');
    least = await rowCounts(site);
    file('key', await first.swarmd('backup-target', 'key', 'offsite'));
    const backedUp = async (): Promise<boolean> => {
      const { volumes } = await first.daemon.call('volume.list', { name: null });
      return volumes.filter(({ managed }) => managed?.[0]?.backups[0]).length === 3;
    };
    await waitFor('three backups', backedUp, PATIENT);
    const doneAt = Date.now() - PATIENT.everyMs;
    [most, together] = [await rowCounts(site), await layout(first)];
    const isSaved = async (): Promise<boolean> =>
      ((await first.daemon.call('backup-target.inspect', { name: 'offsite' })).clusterBackup?.at ?? 0) >=
      doneAt;
    await waitFor('the saved state', isSaved, PATIENT);
    const isWriting = async (): Promise<boolean> =>
      (await rowCounts(site)).every((count, index) => count > (most[index] ?? 0));
    await waitFor('later writes', isWriting, PATIENT);
  });

  await Promise.all(site.map((machine) => machine.destroy()));
  let restored: number[] = [];

  await step(t, 'one new machine serves the contents of the last backups', async () => {
    site = [third];
    await third.start(
      'init',
      '--from-backup',
      s3.url,
      '--key-file',
      file('key'),
      '--credentials-file',
      file('s3.env'),
    );
    await expectBlog(third);
    restored = await rowCounts(site);
    t.diagnostic(
      `rows: ${least.join()} before the backups, ${most.join()} after them, ${restored.join()} restored`,
    );
    assert.ok(restored.every((count, index) => count >= (least[index] ?? 0) && count <= (most[index] ?? 0)));
  });

  await step(t, 'with a second machine, the data lies as it did', async () => {
    site = [third, fourth];
    await fourth.join(third);
    await waitFor(
      together.join(' | '),
      async () => (await layout(third)).join() === together.join(),
      PATIENT,
    );
    await expectBlog(fourth);
    assert.deepEqual(await rowCounts(site), restored);
  });

  const typed = site.flatMap(({ commands }) => commands).filter((verb) => verb !== 'join');
  t.diagnostic(`commands, joins aside: ${typed.length}; volumes by node: ${together.join(' | ')}`);
  assert.deepEqual(typed, ['init']);
});

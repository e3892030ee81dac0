/**
 * Redis, etcd and PostgreSQL run from Kubernetes and Marathon files, on three managers behind ufw.
 * `npm run test:slow -- programs` runs this; `npm run test:all` does not.
 */
import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { setInterval } from 'node:timers/promises';
import type { Task } from '../../src/model/objects.ts';
import { containerOf, eventually, slow, TrialCluster } from '../e2e/formats/trial-cluster.ts';
import { type EngineNode, startEngineCluster } from '../e2e/lib/engine-cluster.ts';
import type { Engine } from '../e2e/lib/engine.ts';
import { type Host, makeTestBed, type TestBed } from '../e2e/lib/hosts.ts';
import { makePostgresImage } from '../support/postgres-image.ts';
import { missingFor, thisMachine } from '../support/needs.ts';
import { waitFor } from '../support/wait.ts';
import { makeDebianImages } from './debian-images.ts';

let bed: TestBed;
let cluster: TrialCluster;
let engines: Engine[];

/** Opens only the documented ports. The host gets its own copy of ufw's files. */
async function enableUfw(host: Host): Promise<void> {
  const script = `cp -a /etc/ufw "$0"; mount --bind "$0" /etc/ufw
    ufw allow 2377/tcp; ufw allow 7946/tcp; ufw allow 4790/udp; ufw --force enable`;
  await host.run(['sh', '-ec', script, join(host.directory, 'ufw')], slow);
}

async function fetchText(url: string, ...args: string[]): Promise<string> {
  const { status, body } = await bed.client.fetch(url, { args, timeoutMs: 5_000 });
  assert.equal(status, 200, body);
  return body.trim();
}

async function everyHostResponds(path: string, expected: string, ...args: string[]): Promise<void> {
  for (const { address } of bed.hosts) {
    const url = `http://${address}${path}`;
    await eventually(url, async () => assert.equal(await fetchText(url, ...args), expected));
  }
}

/** Kills the only task of a service, and waits until it runs again. A pod restarts in place. */
async function crash(service: string): Promise<void> {
  const [task] = await cluster.ready(service, 1);
  const startedAt = await cluster.startedAt(task);
  await cluster.nodeOf(task).engine.call({ method: 'POST', path: `/containers/${containerOf(task)}/kill` });
  await eventually('a new start', async () =>
    assert.ok((await cluster.startedAt((await cluster.ready(service, 1))[0])) > startedAt),
  );
}

before(async () => {
  const missing = [...missingFor('firewalls', thisMachine), ...missingFor('postgres', thisMachine)];
  assert.deepEqual(missing, [], 'this machine lacks what the test needs');
  bed = await makeTestBed({ hosts: 3 });
  for (const host of bed.hosts) await enableUfw(host);
  const managers = bed.hosts.map(() => ({ role: 'manager' }) as const);
  cluster = new TrialCluster(await startEngineCluster(bed.hosts, managers));
  engines = cluster.nodes.map(({ engine }) => engine);
});
after(() => bed.remove());

test('guestbook: an entry is written to the primary and read from a replica, also after the primary crashed', async () => {
  await makeDebianImages(engines, {
    packages: ['redis-tools', 'libjemalloc2', 'liblzf1', 'libatomic1'],
    // Debian's redis-server is a link to this program, which goes by its name.
    programs: { 'redis-server': 'redis-check-rdb', 'redis-cli': 'redis-cli' },
    images: ['debian/redis:7'],
  });
  await cluster.deploy('guestbook', join(import.meta.dirname, 'guestbook.yaml'));
  await cluster.ready('guestbook_frontend', 3);
  const signAndRead = async (entry: string): Promise<void> => {
    await eventually('the entry', async () => {
      assert.match(await fetchText(`http://10.77.0.1/cgi-bin/sign?${entry}`), /^[01]$/);
    });
    await everyHostResponds('/cgi-bin/read', `role:slave\n${entry}`);
    for (const replica of await cluster.ready('guestbook_redis-replica', 2)) {
      await eventually('the entry on each replica', async () => {
        assert.equal(await cluster.sh(replica, 'redis-cli --raw smembers entries'), entry);
      });
    }
  };
  await signAndRead('hello');
  // The primary has no volume, so the book starts empty again.
  await crash('guestbook_redis-primary');
  await signAndRead('again');
  await cluster.swarmd('stack', 'rm', 'guestbook');
});

test('notes: the front end waits for its database, and reaches it by its VIP also after a crash', async () => {
  await Promise.all(engines.map((engine) => makePostgresImage(engine, 'debian/postgresql:15')));
  const password = join(bed.directory, 'password');
  writeFileSync(password, 'correct horse');
  await cluster.swarmd('secret', 'create', 'notes.password', password);
  await cluster.deploy('notes', join(import.meta.dirname, 'notes.json'));
  const webs = await cluster.ready('notes_notes-web', 3);
  const [db] = await cluster.ready('notes_notes-db', 1);
  // A front end that starts too early fails its first query, and leaves a failed task.
  const tasks = await cluster.manager.tasks('notes_notes-web');
  assert.deepEqual(
    tasks.map(({ status }) => status.error),
    ['', '', ''],
  );
  for (const web of webs) {
    assert.ok((await cluster.startedAt(web)) > (await cluster.startedAt(db)));
    assert.deepEqual(await cluster.resolve(web, 'db-notes.marathon.mesos'), [
      cluster.nodeOf(db).host.address,
    ]);
  }
  await cluster.sh(webs[0], `psql -c "create table notes as select 'first' as body"`);
  // The user-space proxy serves this port, so the firewall must allow it.
  for (const host of bed.hosts) await host.run(['ufw', 'allow', '10080/tcp'], slow);
  const query = ['-d', 'select body from notes;'];
  await everyHostResponds(':10080/cgi-bin/sql', 'first', ...query);
  await crash('notes_notes-db');
  for (const web of webs) {
    await eventually('the note', async () => {
      assert.equal(await cluster.sh(web, 'timeout 5 psql -At -c "table notes" | cat'), 'first');
    });
  }
  await cluster.swarmd('stack', 'rm', 'notes');
});

describe('etcd', () => {
  const SERVICE = 'kv_etcd';
  const SAMPLE_MS = 200;
  const manifest = join(import.meta.dirname, 'etcd.yaml');
  const acknowledged: string[] = [];
  let attempts = 0;

  /** Writes a new key through the node port. Like any client, it tries the next node if a call fails. */
  async function write(): Promise<void> {
    const key = `key-${acknowledged.length}`;
    const body = JSON.stringify({ key: btoa(key), value: btoa('x') });
    await waitFor(`the write of ${key}`, () => {
      const host = bed.hosts[attempts++ % bed.hosts.length];
      return fetchText(`http://${host?.address}:32379/v3/kv/put`, '-d', body);
    });
    acknowledged.push(key);
  }

  /** The number of members on each host, as its engine sees it. */
  async function runningMembers(): Promise<number[]> {
    const request = { method: 'GET', path: '/containers/json' } as const;
    const lists = await Promise.all(engines.map((engine) => engine.callJson<{ Command: string }[]>(request)));
    return lists.map((list) => list.filter(({ Command }) => Command.startsWith('etcd ')).length);
  }

  /** Writes keys for as long as `disruption` takes. No member may run twice, and no two may be down. */
  async function keepsQuorum(disruption: () => Promise<void>): Promise<void> {
    const done = new AbortController();
    const repeat = async (step: () => Promise<void>): Promise<void> => {
      for await (const _ of setInterval(SAMPLE_MS)) {
        if (done.signal.aborted) return;
        await step();
      }
    };
    const countMembers = async (): Promise<void> => {
      assert.match((await runningMembers()).toSorted((a, b) => a - b).join(), /^[01],1,1$/);
    };
    const parts = [repeat(write), repeat(countMembers), disruption()];
    await Promise.all(parts.map((part) => part.finally(() => done.abort())));
  }

  /** Each member holds every acknowledged key in its own copy. */
  async function expectData(): Promise<void> {
    for (const member of await cluster.ready(SERVICE, 3)) {
      await eventually(`the keys on member ${member.slot - 1}`, async () => {
        const keys = await cluster.sh(member, 'etcdctl get --consistency=s --prefix --keys-only key-');
        assert.deepEqual(keys.split(/\s+/).toSorted(), acknowledged.toSorted());
      });
    }
  }

  async function startUpdate(image: string): Promise<void> {
    const changed = join(bed.directory, 'etcd.yaml');
    writeFileSync(changed, readFileSync(manifest, 'utf8').replace('debian/etcd:1', image));
    await cluster.deploy('kv', changed);
  }

  /** Waits until all members run `image`, and checks that they were replaced from the highest down. */
  async function finishUpdate(image: string): Promise<void> {
    await eventually('the update', async () => {
      const { updateStatus } = await cluster.manager.call('service.inspect', { ref: SERVICE });
      assert.equal(updateStatus?.state, 'completed', JSON.stringify(updateStatus));
      for (const member of await cluster.wanted(SERVICE))
        assert.equal(await cluster.sh(member, 'echo $IMAGE'), image);
    });
    const starts = await Promise.all(
      (await cluster.ready(SERVICE, 3)).map((task) => cluster.startedAt(task)),
    );
    assert.deepEqual(
      starts,
      starts.toSorted((a, b) => b - a),
    );
  }

  async function leader(): Promise<EngineNode> {
    const name = /^(\S+) Leader$/m.exec(
      await cluster.swarmd('node', 'ls', '--format', '{{.Hostname}} {{.ManagerStatus}}'),
    );
    const node = cluster.nodes.find(({ host }) => host.name === name?.[1]);
    assert.ok(node, 'no leader');
    return node;
  }

  async function setAvailability(member: Task | undefined, ...flags: string[]): Promise<void> {
    await cluster.swarmd('node', 'update', '--availability', ...flags, cluster.nodeOf(member).id);
  }

  test("three members form their quorum by their pods' names", async () => {
    await makeDebianImages(engines, {
      packages: ['etcd-server', 'etcd-client'],
      programs: { etcd: 'etcd', etcdctl: 'etcdctl' },
      images: ['debian/etcd:1', 'debian/etcd:2', 'debian/etcd:3'],
    });
    await cluster.deploy('kv', manifest);
    const [first] = await cluster.ready(SERVICE, 3);
    const members = await cluster.sh(first, 'etcdctl --endpoints=etcd-2.etcd:2379 member list');
    for (const name of ['etcd-0', 'etcd-1', 'etcd-2'])
      assert.ok(
        members.includes(`started, ${name}, http://${name}.etcd.storage.svc.cluster.local:2380`),
        members,
      );
    await write();
    await expectData();
  });

  test('a rolling update keeps the quorum and the data', async () => {
    await keepsQuorum(async () => {
      await startUpdate('debian/etcd:2');
      await finishUpdate('debian/etcd:2');
    });
    await expectData();
  });

  test('so does an update during which the leading manager is killed', async () => {
    const { daemon, engine, id } = await leader();
    const [, middle] = await cluster.ready(SERVICE, 3);
    await keepsQuorum(async () => {
      await startUpdate('debian/etcd:3');
      await waitFor(
        'the turn of the second member',
        async () => (await cluster.wanted(SERVICE)).every((task) => task.id !== middle?.id),
        { ...slow, everyMs: 50 },
      );
      await daemon.kill();
      await eventually('a new leader', async () => assert.notEqual((await leader()).id, id));
      await daemon.start('daemon', '--engine-host', `unix://${engine.socketPath}`);
      await finishUpdate('debian/etcd:3');
    });
    await expectData();
  });

  test('a drain stops one member, and the budget holds a second drain until that member is back', async () => {
    const [first, second] = await cluster.ready(SERVICE, 3);
    await keepsQuorum(async () => {
      await setAvailability(first, 'drain', '--wait');
      await setAvailability(second, 'drain');
      await eventually('the held drain', async () => {
        assert.match(await cluster.swarmd('node', 'ps', cluster.nodeOf(second).id), /budget/);
      });
      const written = acknowledged.length;
      await waitFor('writes with two members', () => acknowledged.length > written + 10, slow);
      await setAvailability(first, 'active');
      await setAvailability(second, 'drain', '--wait');
      assert.equal((await runningMembers())[cluster.nodes.indexOf(cluster.nodeOf(second))], 0);
      await setAvailability(second, 'active');
      await cluster.ready(SERVICE, 3);
    });
    await expectData();
  });
});

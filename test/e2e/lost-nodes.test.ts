/**
 * Failure detection at large-cluster heartbeat rates, on two hosts: a node that is silently partitioned, one whose
 * daemon hangs, and a lost keepalive connection.
 *
 * @needs hosts
 */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { projectRoot } from '../../tools/imports/check.ts';
import { waitFor } from '../support/wait.ts';
import { createCluster } from '../unit/rpc/cluster.ts';
import { type Host, makeTestBed, type TestBed } from './lib/hosts.ts';
import type { TestProcess } from './lib/processes.ts';

interface Happening {
  readonly what: string;
  readonly atMs: number;
  readonly nextMs?: number;
  readonly silentMs?: number;
}

let bed: TestBed;
let leader: TestProcess;
let worker: TestProcess;
let start: (host: Host, end: 'leader' | 'worker' | 'idler', nodeId: string) => Promise<TestProcess>;

before(async () => {
  bed = await makeTestBed({ hosts: 2 });
  const [one, two] = bed.hosts as [Host, Host];
  const cluster = await createCluster('cluster1');
  start = async (host, end, nodeId) => {
    const file = join(host.directory, 'credentials.json');
    const role = end === 'leader' ? 'manager' : 'worker';
    writeFileSync(file, JSON.stringify(await cluster.issue(nodeId, role)));
    const program = join(projectRoot, 'test/e2e/lib/session-end.ts');
    return host.spawn([process.execPath, program, end, one.address, file], end);
  };
  leader = await start(one, 'leader', 'm1');
  await happened(leader, 'listens', 0);
  worker = await start(two, 'worker', 'w1');
});
after(() => bed.remove());

function happenings(process: TestProcess): Happening[] {
  const lines = process.output().split('\n');
  return lines.filter((line) => line.startsWith('{')).map((line) => JSON.parse(line) as Happening);
}

/** The first time that it happened after `sinceMs`. */
async function happened(process: TestProcess, what: string, sinceMs: number): Promise<Happening> {
  return await waitFor(`${what} of\n${process.output()}`, () =>
    happenings(process).find((one) => one.what === what && one.atMs > sinceMs),
  );
}

/** Waits until the node has a keepalive connection and has just been given a long heartbeat period. */
async function atRest(): Promise<void> {
  const sinceMs = Date.now();
  await waitFor('a heartbeat that is the last for long', () =>
    happenings(leader).some(({ atMs, nextMs = 0 }) => atMs > sinceMs && nextMs > 5_000),
  );
}

/** Drops what a host sends and receives, as far as it is that of `match`. */
async function cut(host: Host, match: readonly [from: string, to: string]): Promise<void> {
  const chain = (hook: 'input' | 'output', what: string): string =>
    `chain ${hook} { type filter hook ${hook} priority -300; ${what} drop; }`;
  const rules = `table inet cut {\n${chain('input', match[0])}\n${chain('output', match[1])}\n}`;
  await host.run(['nft', '-f', '-'], { input: rules });
}

async function mend(host: Host): Promise<void> {
  await host.run(['nft', 'delete', 'table', 'inet', 'cut']);
}

test('losing only the keepalive connection marks no node down, and the connection is replaced', async () => {
  const [, two] = bed.hosts as [Host, Host];
  await atRest();
  // A keepalive connection carries almost no data.
  const sockets = await two.run(['ss', '-tniO', 'state', 'established', 'dport', '=', ':2377']);
  const port = /:(\d+) +\S+:2377 .* bytes_sent:\d\d /.exec(sockets)?.[1];
  assert.ok(port !== undefined, sockets);
  const cutMs = Date.now();
  await cut(two, [`tcp dport ${port}`, `tcp sport ${port}`]);
  const { silentMs } = await happened(leader, 'unwatched', cutMs);
  assert.equal(silentMs, 2_000);
  await happened(leader, 'watched', cutMs);
  await atRest();
  assert.deepEqual(
    happenings(leader).filter(({ what }) => what === 'down'),
    [],
  );
  await mend(two);
});

test('a silently partitioned host is marked down once its keepalive connection times out', async () => {
  const [, two] = bed.hosts as [Host, Host];
  await atRest();
  const cutMs = Date.now();
  await cut(two, ['iifname eth0', 'oifname eth0']);
  const down = await happened(leader, 'down', cutMs);
  const cutOff = await happened(worker, 'cut off', cutMs);
  process.stdout.write(`down after ${down.atMs - cutMs} ms, cut off after ${cutOff.atMs - cutMs} ms\n`);
  // Had missed heartbeats ended the session, the leader would have closed the connection itself, without silence.
  const unwatched = await happened(leader, 'unwatched', cutMs);
  assert.equal(unwatched.silentMs, 2_000);
  assert.ok(unwatched.atMs <= down.atMs);
  await mend(two);
  await happened(leader, 'ready', down.atMs);
});

test('a connection without pings is closed by the kernel when the other host does not respond', async () => {
  const [, two] = bed.hosts as [Host, Host];
  const idler = await start(two, 'idler', 'w2');
  const { atMs } = await happened(idler, 'connected', 0);
  await cut(two, ['iifname eth0', 'oifname eth0']);
  await happened(idler, 'closed', atMs);
  await mend(two);
  await happened(leader, 'ready', atMs);
});

test('a daemon that hangs while its host responds is detected by missed heartbeats', async () => {
  await atRest();
  const stoppedMs = Date.now();
  worker.kill('SIGSTOP');
  const down = await happened(leader, 'down', stoppedMs);
  process.stdout.write(`down after ${down.atMs - stoppedMs} ms\n`);
  worker.kill('SIGCONT');
  await happened(leader, 'ready', down.atMs);
});

/** Upgrades a running cluster node by node, as docs/reference/versions.md says, under writes and requests. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { afterEach, test, type TestContext } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { SUPPORTED_FEATURE_LEVEL } from '../../../src/base/feature-level.ts';
import { version } from '../../../src/system/program.ts';
import { commandOf, type Release, releaseTree } from '../../support/release.ts';
import { swarmdCommand } from '../../support/swarmd-command.ts';
import { waitFor } from '../../support/wait.ts';
import { Daemon } from './daemon.ts';
import { assertProjectKeepsItsData, deployProject, upProject } from './earlier-project.ts';
import { assertManifestsAreAdopted, assertWaitingPodStarts, deployManifests } from './earlier-manifests.ts';
import { Engine } from './engine.ts';
import { type Host, makeTestBed, type TestBed } from './hosts.ts';
import { BUSYBOX_IMAGE, makeBusyboxImage } from './images.ts';
import { stopForRestart } from './rich-state.ts';

const SERVICES = { web: 4, sleeper: 4 };
const WRITES_BETWEEN_STEPS = 10;
/** Between the requests of a client, to leave CPU time to the cluster. */
const PAUSE_MS = 10;

let bed: TestBed;
let hosts: readonly [Host, Host, Host, Host];
let managers: readonly [Daemon, Daemon, Daemon];
let worker: Daemon;
/** The first manager and the worker run containers; every node runs processes. */
let engines: ReadonlyMap<Host, Engine>;

function flagsOf(daemon: Daemon): string[] {
  const host = daemon.place as Host;
  const engine = engines.get(host);
  return ['--advertise-addr', host.address, '--engine-host', engine ? `unix://${engine.socketPath}` : 'none'];
}

async function waitForNodes(accept: (versions: readonly string[]) => boolean): Promise<void> {
  await waitFor('four ready nodes and three reachable managers', async () => {
    const nodes = await managers[0].call('node.list', {});
    const reachable = nodes.filter(({ managerStatus }) => managerStatus?.reachable);
    const ready = nodes.filter(({ status }) => status.state === 'ready');
    return (
      reachable.length === 3 &&
      ready.length === 4 &&
      accept(ready.map((node) => node.description.swarmdVersion))
    );
  });
}

async function startCluster(release: Release): Promise<void> {
  bed = await makeTestBed({ hosts: 4 });
  hosts = bed.hosts as typeof hosts;
  engines = new Map([hosts[0], hosts[3]].map((host) => [host, new Engine(host)]));
  for (const engine of engines.values()) {
    await engine.start();
    await makeBusyboxImage(engine, 'echo hello > /tmp/index.html; httpd -p 80 -h /tmp');
  }
  const [first, ...others] = hosts.map((host) => new Daemon(host, 'node')) as [
    Daemon,
    Daemon,
    Daemon,
    Daemon,
  ];
  managers = [first, others[0], others[1]];
  worker = others[2];
  for (const daemon of [first, ...others]) daemon.command = commandOf(releaseTree(release));
  await first.start('init', ...flagsOf(first));
  const tokens = await first.call('cluster.tokens', { rotate: null });
  for (const daemon of others) {
    const token = daemon === worker ? tokens.worker : tokens.manager;
    await daemon.start('join', ...flagsOf(daemon), '--token', token, `${hosts[0].address}:2377`);
  }
  await waitForNodes((versions) => versions.every((one) => one === release));
  const create = ['service', 'create', '-d', '--no-resolve-image', '--replicas', '4', '--name'];
  const route = release === '0.1.0' ? [] : ['--route', 'http://*=80'];
  await first.run(...create, 'web', '--publish', '8080:80', ...route, BUSYBOX_IMAGE);
  await first.run(...create, 'sleeper', '--runtime', 'process', 'sleep', '600');
  for (const [name, count] of Object.entries(SERVICES)) await first.waitForRunning(name, count, 60_000);
}

/** Every task that ever existed, and every process and container: a move or a restart changes it. */
async function placement(): Promise<unknown> {
  const tasks = await managers[0].call('task.list', { service: null, node: null, stack: null });
  const containers: string[] = [];
  for (const engine of engines.values()) {
    for (const { Id } of await engine.callJson<{ Id: string }[]>({
      method: 'GET',
      path: '/containers/json?all=1',
    })) {
      const { State } = await engine.callJson<{ State: object }>({
        method: 'GET',
        path: `/containers/${Id}/json`,
      });
      containers.push(`${Id} ${JSON.stringify(State)}`);
    }
  }
  return {
    tasks: tasks
      .map((task) => `${task.id} ${task.nodeId} ${task.desiredState} ${task.status.state}`)
      .toSorted(),
    processes: [...managers, worker].map((daemon) => daemon.taskProcesses()),
    containers: containers.toSorted(),
  };
}

/** Creates configs through each manager in turn until the signal aborts, and records the acknowledged ones. */
async function write(acknowledged: string[], signal: AbortSignal): Promise<void> {
  for (let number = 0; !signal.aborted; number++) {
    const name = `write-${number}`;
    await managers[number % managers.length]
      ?.call('config.create', { spec: { name, labels: {}, data: 'eA==' } })
      .then(
        () => acknowledged.push(name),
        // A manager that is restarting acknowledges nothing.
        () => {},
      );
    await pause(PAUSE_MS);
  }
}

async function upgradeUnderLoad(t: TestContext, release: Release): Promise<void> {
  const hasUp = release !== '0.1.0';
  if (hasUp) await deployProject(managers[0]);
  if (hasUp) await deployManifests(managers[0], release);
  const ports = release === '0.1.0' ? [8080] : [8080, 80];
  const urls = [hosts[0], hosts[3]].flatMap(({ address }) =>
    ports.map((port) => `http://${address}:${port}/`),
  );
  for (const url of urls) await waitFor(url, async () => (await bed.client.fetch(url)).status === 200);
  const placed = await placement();
  const loadScript = join(import.meta.dirname, 'steady-load.ts');
  const load = bed.client.spawn([process.execPath, loadScript, ...urls.map((url) => `new=${url}`)], 'load', {
    env: { PAUSE_MS: `${PAUSE_MS}` },
  });
  const acknowledged: string[] = [];
  const writing = new AbortController();
  t.after(() => writing.abort());
  const writer = write(acknowledged, writing.signal);

  const follows = await Promise.all(
    managers.map(async (one) => (await one.call('info', {})).raft?.role !== 'leader'),
  );
  const order = [
    worker,
    ...managers.filter((_, at) => follows[at]),
    ...managers.filter((_, at) => !follows[at]),
  ];
  for (const [done, daemon] of order.entries()) {
    const signalledAt = performance.now();
    const elapsed = (): string => `${((performance.now() - signalledAt) / 1_000).toFixed(1)} s`;
    await stopForRestart(daemon);
    const stopTime = elapsed();
    daemon.command = swarmdCommand;
    await daemon.start('daemon');
    await waitForNodes((versions) => versions.filter((one) => one === version).length === done + 1);
    // A node that is away for more than 30 seconds loses its tasks by design.
    t.diagnostic(`restart ${done + 1} took ${elapsed()}, the stop ${stopTime}`);
    const wanted = acknowledged.length + WRITES_BETWEEN_STEPS;
    await waitFor('writes in the mixed cluster', () => acknowledged.length >= wanted);
    if (hasUp && daemon === worker) {
      assert.deepEqual(await placement(), placed, 'the older leader gave up on the restarting worker');
      // The new client, with older managers.
      managers[0].command = swarmdCommand;
      const diff = await upProject(managers[0]);
      const { spec } = await managers[0].call('service.inspect', { ref: 'shop_app' });
      assert.equal(spec.labels['swarmd.project'], 'true');
      if (release === '0.2.0') assert.match(diff, /0 to create, 3 to update, 0 to remove/);
      else assert.doesNotMatch(diff, / -> /);
    }
  }
  await waitFor(
    'the feature level to rise',
    async () => (await managers[0].call('cluster.inspect', {})).featureLevel === SUPPORTED_FEATURE_LEVEL,
  );
  writing.abort();
  await writer;
  await load.stop(30_000);

  if (hasUp) await assertManifestsAreAdopted(managers[0], release);
  assert.deepEqual(await placement(), placed);
  for (const manager of managers) {
    const stored = new Set((await manager.call('config.list', { stack: null })).map(({ spec }) => spec.name));
    assert.deepEqual(
      acknowledged.filter((name) => !stored.has(name)),
      [],
    );
  }
  const outcomes = JSON.parse(load.output()) as Record<string, { answered: number; failures: object }>;
  assert.deepEqual(
    Object.values(outcomes).map(({ answered, failures }) => [answered > 0, failures]),
    urls.map(() => [true, {}]),
  );

  // The comparison notices a restart, and the upgraded cluster still replaces tasks.
  await managers[0].run('service', 'update', '-d', '--force', 'sleeper');
  await waitFor('a replaced task', async () => !isDeepStrictEqual(await placement(), placed));
  if (hasUp) await assertProjectKeepsItsData(managers[0], release);
  if (hasUp && release !== '0.2.0') await assertWaitingPodStarts(managers[0]);
}

export function testUpgradesFrom(releases: readonly Release[]): void {
  afterEach(() => bed.remove());
  for (const release of releases)
    test(`from ${release}, no task is moved or restarted, no request fails and no acknowledged write is lost`, async (t) => {
      await startCluster(release);
      await upgradeUnderLoad(t, release).catch((error: unknown) => {
        for (const daemon of [...managers, worker]) t.diagnostic(daemon.log().slice(-8_000));
        throw error;
      });
    });
}

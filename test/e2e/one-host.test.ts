/**
 * One host with an engine: how containers are stopped, watched, followed and kept.
 * @needs hosts
 */
import assert from 'node:assert/strict';
import { readlinkSync, realpathSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { fetchMetrics, readMetrics } from '../support/metrics-text.ts';
import { builtBinary } from '../support/swarmd-command.ts';
import { waitFor } from '../support/wait.ts';
import type { Daemon } from './lib/daemon.ts';
import type { Engine } from './lib/engine.ts';
import type { Host, TestBed } from './lib/hosts.ts';
import { BUSYBOX_IMAGE } from './lib/images.ts';
import { startOneHost } from './lib/one-host.ts';

let bed: TestBed;
let host: Host;
let engine: Engine;
let daemon: Daemon;

before(async () => {
  ({ bed, host, engine, daemon } = await startOneHost());
});
after(() => bed.remove());

const QUICK = ['--restart-delay', '200ms', '--update-monitor', '300ms', '--rollback-monitor', '300ms', '-d'];

async function create(name: string, flags: readonly string[], script: string): Promise<void> {
  const command = ['sh', '-c', script];
  await daemon.run('service', 'create', '--name', name, ...QUICK, ...flags, BUSYBOX_IMAGE, ...command);
}

async function containerOf(service: string): Promise<string> {
  const [task] = await daemon.waitForRunning(service, 1);
  return task?.status.container?.containerId ?? '';
}

/** Waits until the engine holds no container, running or not. */
async function noContainers(): Promise<void> {
  await waitFor('no container', async () => {
    const path = '/containers/json?all=1';
    const left = await engine.callJson<{ Names: string[]; Status: string }[]>({ method: 'GET', path });
    assert.deepEqual(
      left.map(({ Names, Status }) => `${Names.join()} ${Status}`),
      [],
    );
    return true;
  });
}

test('the engine has the version in SWARMD_TEST_ENGINE, or else that of dockerd on the PATH', async (t) => {
  const expected =
    process.env['SWARMD_TEST_ENGINE'] ||
    /version ([\d.]+)/.exec(await host.run(['dockerd', '--version']))?.[1];
  const version = await waitFor('the node to report its engine', async () => {
    const [node] = await daemon.call('node.list', {});
    return node?.description?.engineVersion || undefined;
  });
  t.diagnostic(`Docker Engine ${version}`);
  assert.ok(
    version.replaceAll(/\D+/g, '.').concat('.').startsWith(`${expected}.`),
    `the tests run on Docker Engine ${version}, not ${expected}`,
  );
});

test('the daemon is the executable', () => {
  assert.equal(readlinkSync(`/proc/${daemon.pid}/exe`), realpathSync(builtBinary()));
});

test('the stop signal comes first; SIGKILL only after the grace period', async () => {
  await create(
    'polite',
    ['--stop-grace-period', '2m'],
    'trap "exit 3" TERM; while :; do sleep 1 & wait $!; done',
  );
  await create('stubborn', ['--stop-grace-period', '1s'], 'trap "" TERM; while :; do sleep 1; done');
  const before = [await containerOf('polite'), await containerOf('stubborn')];
  await daemon.run('service', 'update', '-d', '--force', 'polite');
  await daemon.run('service', 'update', '-d', '--force', 'stubborn');
  // The polite one's grace period outlasts this wait, so only its exit can end its task.
  const codes = await waitFor('both to end', async () => {
    const tasks = [...(await daemon.tasks('polite')), ...(await daemon.tasks('stubborn'))];
    const ended = before.map(
      (id) => tasks.find(({ status }) => status.container?.containerId === id)?.status,
    );
    return ended.every((status) => status?.state === 'shutdown')
      ? ended.map((status) => status?.container?.exitCode)
      : undefined;
  });
  // 128 + 9: killed.
  assert.deepEqual(codes, [3, 137]);
  await daemon.run('service', 'rm', 'polite', 'stubborn');
});

test('a new version takes over only once it is healthy; one that never becomes healthy is rolled back', async () => {
  const checks = ['--health-interval', '300ms', '--health-retries', '20'];
  const health = ['--health-cmd', 'test -e /tmp/ready', ...checks];
  const update = ['--update-order', 'start-first', '--update-failure-action', 'rollback'];
  const flags = ['-p', '8080:80', ...health, ...update, '-e', 'BODY=one'];
  const serve =
    'mkdir /www; echo $BODY > /www/index.html; httpd -p 80 -h /www; sleep $WAIT; touch /tmp/ready; sleep 1000';
  await create('web', [...flags, '-e', 'WAIT=0', '--stop-signal', 'KILL'], serve);
  await daemon.waitForRunning('web', 1);
  const body = async (): Promise<string> =>
    (await bed.client.fetch(`http://${host.address}:8080/`)).body.trim();
  await waitFor('the port', async () => (await body()) === 'one');

  // The new one serves at once, but is not healthy for two seconds: until then the old one answers.
  await daemon.run('service', 'update', '-d', '--env-add', 'BODY=two', '--env-add', 'WAIT=2', 'web');
  await waitFor('the new container to be up', async () => {
    const containers = await engine.callJson<unknown[]>({ method: 'GET', path: '/containers/json' });
    return containers.length === 2;
  });
  assert.equal(await body(), 'one');
  await waitFor('the new version', async () => (await body()) === 'two', { timeoutMs: 20_000 });
  await daemon.waitForRunning('web', 1);

  const { code, stdout, stderr } = await daemon.cli(
    ['service', 'update', '--strict', '--env-add', 'BODY=three', '--env-add', 'WAIT=1000', 'web'],
    { timeoutMs: 60_000 },
  );
  assert.equal(code, 1, stdout + stderr);
  assert.match(stdout + stderr, /roll(ed)? ?back/i);
  await daemon.waitForRunning('web', 1);
  assert.equal(await body(), 'two');
  assert.match(await daemon.run('service', 'ps', '--no-trunc', 'web'), /unhealthy/);
  await daemon.run('service', 'rm', 'web');
});

test('logs are followed across a task replacement, with stdout and stderr separate', async () => {
  await create(
    'talker',
    ['--stop-signal', 'KILL'],
    'i=0; while :; do echo "line $i"; echo "err $i" >&2; i=$((i+1)); sleep 0.2; done',
  );
  await daemon.waitForRunning('talker', 1);
  const follow = daemon.follow(['service', 'logs', '-f', 'talker'], 'follow');
  try {
    await waitFor(
      'lines',
      () => /talker\.1\..*\| line 3/.test(follow.output()) && /err 3/.test(follow.output()),
    );
    const before = await containerOf('talker');
    await daemon.run('service', 'update', '-d', '--force', 'talker');
    await waitFor('another task', async () => (await containerOf('talker')) !== before);
    await waitFor('its lines', () => follow.output().split('| line 0').length === 3);
  } finally {
    await follow.stop();
  }
  const { stdout, stderr } = await daemon.cli(['service', 'logs', '--raw', '--tail', '2', 'talker']);
  assert.match(stdout, /^line \d+\n/);
  assert.doesNotMatch(stdout, /err/);
  assert.match(stderr, /^err \d+$/m);
  await daemon.run('service', 'rm', 'talker');
});

test('a volume survives an update, a daemon crash and an engine restart', async () => {
  const file = join(host.directory, 'volume.yml');
  const compose = (version: number): string =>
    [
      'services:',
      '  keeper:',
      `    image: ${BUSYBOX_IMAGE}`,
      `    command: ["sh", "-c", "echo v${version} >> /data/log; exec httpd -f -p 80 -h /data"]`,
      '    ports: ["8081:80"]',
      '    stop_signal: KILL',
      '    volumes: ["data:/data"]',
      '    deploy: { restart_policy: { delay: 200ms }, update_config: { monitor: 300ms } }',
      'volumes:',
      '  data: {}',
    ].join('\n');
  const log = async (): Promise<string> => {
    const { body } = await bed.client.fetch(`http://${host.address}:8081/log`);
    return body.trim().split('\n').join(' ');
  };
  for (const version of [1, 2]) {
    writeFileSync(file, compose(version));
    await daemon.run('stack', 'deploy', '-c', file, '--detach=false', 'vol');
  }
  await waitFor('both lines', async () => (await log()) === 'v1 v2');
  const before = await containerOf('vol_keeper');
  await daemon.kill();
  await daemon.start('daemon', '--engine-host', `unix://${engine.socketPath}`);
  assert.equal(await containerOf('vol_keeper'), before);
  await waitFor('the same lines', async () => (await log()) === 'v1 v2');
  await engine.stop();
  await engine.start();
  await waitFor('one more line', async () => (await log()) === 'v1 v2 v2', { timeoutMs: 30_000 });
  await daemon.run('stack', 'rm', 'vol');
  await noContainers();
});

test("network_mode of a compose file: the node's own network, or none", async () => {
  const file = join(host.directory, 'modes.yml');
  const service = (mode: string): string =>
    `  ${mode}: {image: "${BUSYBOX_IMAGE}", command: sleep 1000, network_mode: ${mode}, stop_signal: KILL}`;
  writeFileSync(file, ['services:', service('host'), service('none')].join('\n'));
  await daemon.run('stack', 'deploy', '-c', file, 'modes');
  for (const mode of ['host', 'none']) {
    const path = `/containers/${await containerOf(`modes_${mode}`)}/json`;
    const { HostConfig, NetworkSettings } = await engine.callJson<{
      HostConfig: { NetworkMode: string };
      NetworkSettings: { Networks: object };
    }>({ method: 'GET', path });
    assert.deepEqual([HostConfig.NetworkMode, Object.keys(NetworkSettings.Networks)], [mode, [mode]]);
  }
  await daemon.run('stack', 'rm', 'modes');
  await noContainers();
});

test('metrics report the resource usage of containers', async () => {
  await create('busy', ['--limit-memory', '64M', '--stop-signal', 'KILL'], 'while :; do :; done');
  const [task] = await daemon.waitForRunning('busy', 1);
  const labels = `{service="busy",slot="1",task="${task?.id}"}`;
  const values = await waitFor('its processor time', async () => {
    const now = readMetrics(await fetchMetrics({ socketPath: daemon.socketPath }));
    return (now.get(`swarmd_task_cpu_seconds_total${labels}`) ?? 0) > 0.5 && now;
  });
  assert.equal(values.get(`swarmd_task_memory_limit_bytes${labels}`), 64 * 1024 * 1024);
  assert.equal(values.get(`swarmd_task_processes${labels}`), 1);
  assert.ok(values.has(`swarmd_task_network_transmit_bytes_total${labels}`));
  assert.equal(values.get('swarmd_metrics_tasks_left_out'), 0);
  await daemon.run('service', 'rm', 'busy');
  await noContainers();
});

test('a task that is disconnected from its networks is reconnected, or replaced if that fails', async () => {
  for (const name of ['front', 'back']) await daemon.run('network', 'create', name);
  const serve = 'mkdir /www; echo here > /www/index.html; exec httpd -f -p 80 -h /www';
  const networks = ['--network', 'front', '--network', 'back'];
  await create('lonely', [...networks, '--stop-signal', 'KILL'], serve);
  await create('asker', ['--network', 'front', '--stop-signal', 'KILL'], 'sleep 1000');
  const [id, asker] = [await containerOf('lonely'), await containerOf('asker')];
  const addresses = async (): Promise<Record<string, string>> => {
    const { NetworkSettings: settings } = await engine.callJson<{
      NetworkSettings: { Networks: Record<string, { IPAddress: string }> };
    }>({ method: 'GET', path: `/containers/${id}/json` });
    return Object.fromEntries(Object.entries(settings.Networks).map(([name, one]) => [name, one.IPAddress]));
  };
  const takeOff = (network: string): Promise<string> => {
    const json = { Container: id, Force: true };
    return engine.call({ method: 'POST', path: `/networks/${network}/disconnect`, json });
  };
  const ask = ['timeout', '2', 'wget', '-qO-', 'http://lonely/'];
  const answers = async (): Promise<boolean> =>
    (await engine.execInContainer(asker, ask)).output === 'here\n';
  const before = await addresses();
  const names = Object.keys(before);
  assert.equal(names.length, 2);
  await waitFor('its answer', answers);
  for (const name of names) await takeOff(name);
  assert.deepEqual(await addresses(), {});
  await waitFor('it to be back', async () => Object.keys(await addresses()).length === 2, {
    timeoutMs: 30_000,
  });
  assert.deepEqual(await addresses(), before);
  await waitFor('its answer', answers);
  assert.equal(await containerOf('lonely'), id);

  const [network = ''] = names;
  await takeOff(network);
  const endpoint = { IPAMConfig: { IPv4Address: before[network] } };
  const config = { Image: BUSYBOX_IMAGE, Cmd: ['sleep', '1000'], HostConfig: { NetworkMode: network } };
  const thief = await engine.runContainer(
    { ...config, NetworkingConfig: { EndpointsConfig: { [network]: endpoint } } },
    'thief',
  );
  const task = await waitFor(
    'it to be given up',
    async () =>
      (await daemon.tasks('lonely')).find(
        ({ status }) => status.container?.containerId === id && status.state === 'failed',
      ),
    { timeoutMs: 30_000 },
  );
  assert.match(task.status.error, /taken off its network: .*[Aa]ddress already in use/);
  await daemon.waitForRunning('lonely', 1);
  await waitFor('the answer of another', answers);
  await engine.call({ method: 'DELETE', path: `/containers/${thief}?force=1` });
  await daemon.run('service', 'rm', 'lonely', 'asker');
  await noContainers();
  for (const name of ['front', 'back'])
    await waitFor('a network to go', async () => (await daemon.cli(['network', 'rm', name])).code === 0);
});

test('docker run can use attachable networks of the cluster, and finds services there', async () => {
  await daemon.run('network', 'create', '--attachable', 'open');
  await daemon.run('network', 'create', 'closed');
  const docker = (network: string, script: string): ReturnType<Host['exec']> => {
    const command = ['sh', '-c', script];
    return host.exec(['docker', 'run', '--rm', '--network', network, BUSYBOX_IMAGE, ...command], {
      env: { DOCKER_HOST: `unix://${daemon.socketPath}` },
      timeoutMs: 60_000,
    });
  };
  // The first one here: the network is made for it.
  const first = await docker('open', 'ip -4 -o addr show eth0');
  assert.match(first.stdout, /inet 10\./, first.stderr);
  await create('there', ['--network', 'open', '--stop-signal', 'KILL'], 'sleep 1000');
  await daemon.waitForRunning('there', 1);
  // The name may come a moment after the task.
  const found = await docker('open', 'until nslookup there | grep "^Address: 10"; do sleep 0.2; done');
  assert.match(found.stdout, /^Address: 10\./, found.stderr);
  assert.match((await docker('closed', 'true')).stderr, /network closed not manually attachable/);
  await daemon.run('service', 'rm', 'there');
  await noContainers();
  await daemon.run('network', 'rm', 'closed');
  const isRemoved = async (): Promise<boolean> => (await daemon.cli(['network', 'rm', 'open'])).code === 0;
  await waitFor('the addresses to be given back', isRemoved);
});

test('a container attached to a network releases its address when it is removed', async () => {
  await daemon.run('network', 'create', '--attachable', 'shared');
  const mistyped = await daemon.cli(['network', 'connect', 'shared', 'tolo']);
  assert.match(mistyped.stderr, /No such container: tolo on this node/);
  const id = await engine.runContainer({ Image: BUSYBOX_IMAGE }, 'tool');
  await daemon.run('network', 'connect', 'shared', 'tool');
  const addressOf = async (): Promise<string> => {
    const { NetworkSettings: settings } = await engine.callJson<{
      NetworkSettings: { Networks: Record<string, { IPAddress: string }> };
    }>({ method: 'GET', path: `/containers/${id}/json` });
    return (
      Object.entries(settings.Networks).find(([name]) => name.startsWith('sw-shared'))?.[1].IPAddress ?? ''
    );
  };
  await waitFor('an address', async () => (await addressOf()) !== '');
  await engine.call({ method: 'DELETE', path: `/containers/${id}?force=1` });
  const containers = async () =>
    (await daemon.call('node.list', {})).flatMap((node) => node.containers ?? []);
  await waitFor('the address back', async () => (await containers()).length === 0, { timeoutMs: 45_000 });
  await daemon.run('network', 'rm', 'shared');
});

test('leave --force removes the cluster’s containers and networks, and nothing else', async () => {
  const own = await engine.runContainer({ Image: BUSYBOX_IMAGE }, 'not-ours');
  await create('last', ['--replicas', '2', '--stop-signal', 'KILL'], 'sleep 1000');
  await daemon.waitForRunning('last', 2);
  await daemon.run('leave', '--force');
  assert.equal(await daemon.ended(), 0);
  const left = await engine.callJson<{ Id: string }[]>({ method: 'GET', path: '/containers/json?all=1' });
  assert.deepEqual(
    left.map(({ Id }) => Id),
    [own],
  );
  const links = await host.run(['ip', '-br', 'link']);
  assert.doesNotMatch(links, /^(sw|vx)\d/m);
});

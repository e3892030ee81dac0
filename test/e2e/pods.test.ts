/**
 * Pods on a real engine: init containers and sidecars, their failures, and a daemon that is killed in between.
 * @needs hosts
 */
import assert from 'node:assert/strict';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import type { Task } from '../../src/model/objects.ts';
import { waitFor } from '../support/wait.ts';
import { BUSYBOX_IMAGE } from './lib/images.ts';
import { type OneHost, startOneHost } from './lib/one-host.ts';

let one: OneHost;
before(async () => {
  one = await startOneHost();
});
after(() => one.bed.remove());

const runs = (script: string, more: object = {}): object => ({
  image: BUSYBOX_IMAGE,
  command: ['sh', '-c', script],
  stop_signal: 'KILL',
  ...more,
});
const ONCE = { deploy: { restart_policy: { condition: 'none' } } };

async function deploy(services: object): Promise<void> {
  const file = join(one.host.directory, 'pods.yml');
  writeFileSync(file, JSON.stringify({ services, secrets: { key: { content: 'sesame' } } }));
  await one.daemon.run('stack', 'deploy', '-c', file, 'p');
}

function taskOf(service: string, holds: (status: Task['status']) => boolean): Promise<Task> {
  const look = async (): Promise<Task> => {
    const tasks = await one.daemon.tasks(service);
    return (
      tasks.find(({ status }) => holds(status)) ??
      assert.fail(JSON.stringify(tasks.map(({ status }) => status)))
    );
  };
  return waitFor(`a task of ${service}`, look, { timeoutMs: 40_000 });
}

async function errorOf(service: string): Promise<string> {
  return (await taskOf(service, ({ state }) => state === 'failed')).status.error;
}

async function containers(query = ''): Promise<string[]> {
  const found = await one.engine.callJson<{ Names: string[] }[]>({
    method: 'GET',
    path: `/containers/json${query}`,
  });
  return found.flatMap(({ Names }) => Names);
}

test('init containers run once and in order, across a daemon crash; a sidecar serves the published port', async () => {
  const { daemon, bed, host } = one;
  const volumes = ['/www'];
  await deploy({
    db: runs('mkdir /d; echo rows > /d/index.html; httpd -f -h /d'),
    web: runs('echo main >> /www/index.html; httpd -f -p 127.0.0.1:81 -h /www', {
      volumes,
      ports: ['8080:80'],
      deploy: { restart_policy: { delay: '100ms' } },
      'x-probes': { liveness: { exec: ['true'], interval: '1s', timeout: '10s', failure_threshold: 1 } },
      'x-init-containers': {
        fetch: runs('until timeout 2 wget -qO- db >> /www/index.html; do sleep 0.2; done; echo fetched', {
          volumes,
        }),
        hold: runs('echo held >> /www/index.html; until test -e /go; do sleep 0.1; done', { volumes }),
      },
      'x-sidecars': {
        front: runs(
          'mkdir /f; until wget -qO /f/index.html 127.0.0.1:81; do sleep 0.1; done; httpd -f -h /f',
          {
            secrets: ['key'],
            healthcheck: { test: 'test -s /f/index.html', interval: '300ms', retries: 50 },
          },
        ),
      },
    }),
  });
  const { id } = await taskOf('p_web', ({ message }) => message.endsWith('waiting for init container hold'));
  await daemon.kill();
  await daemon.start('daemon');
  await waitFor('a way in', () =>
    daemon.run('exec', '-d', '-c', 'hold', id, 'touch', '/go').then(() => true),
  );
  assert.equal((await taskOf('p_web', ({ state }) => state === 'running')).id, id);
  const { body } = await waitFor('the port', () => bed.client.fetch(`http://${host.address}:8080/`));
  assert.equal(body, 'rows\nheld\nmain\n');

  assert.match(await daemon.run('service', 'logs', '--raw', '-c', 'fetch', 'p_web'), /fetched/);
  assert.equal(await daemon.run('exec', '-c', 'front', 'p_web', 'cat', '/run/secrets/key'), 'sesame');
  assert.equal((await daemon.cli(['exec', 'p_web', 'test', '-e', '/run/secrets/key'])).code, 1);
  assert.match((await daemon.cli(['secret', 'rm', 'p_key'])).stderr, /in use by .* p_web/);
  const mistyped = await daemon.cli(['service', 'logs', '-c', 'fornt', 'p_web']);
  assert.match(mistyped.stderr, /no container fornt; besides its main one it has fetch, hold, front/);

  await one.engine.call({ method: 'POST', path: `/containers/p_web.1.${id}_front/kill` });
  const failed = await taskOf('p_web', ({ state }) => state === 'failed');
  assert.match(failed.status.error, /sidecar front ended with exit code 137/);
  assert.deepEqual(
    (await containers()).filter((name) => name.includes(id)),
    [],
  );
  await taskOf('p_web', ({ state }) => state === 'starting');
});

test('a job completes although its sidecar would keep running; a failure names its container', async () => {
  await deploy({
    job: runs('sleep 1', { deploy: { mode: 'replicated-job' }, 'x-sidecars': { proxy: runs('sleep 1000') } }),
    brief: runs('true', { ...ONCE, 'x-sidecars': { proxy: runs('sleep 1000') } }),
    early: runs('echo never', { ...ONCE, 'x-init-containers': { migrate: runs('exit 7') } }),
    broken: runs('sleep 1000', { ...ONCE, 'x-sidecars': { proxy: runs('', { command: ['/nothing'] }) } }),
  });
  for (const name of ['p_job', 'p_brief']) await taskOf(name, ({ state }) => state === 'complete');
  assert.equal(await errorOf('p_early'), 'task: non-zero exit (7): init container migrate failed');
  assert.equal(await one.daemon.run('service', 'logs', 'p_early'), '');
  assert.match(await errorOf('p_broken'), /^sidecar proxy: .*\/nothing/);
  await waitFor('nothing of them to run', async () =>
    (await containers()).every((name) => /p_(db|web)/.test(name)),
  );
});

test('an early sidecar is up before init containers and the main one, holds the network, and stops last', async () => {
  const { daemon, bed, host } = one;
  const volumes = ['/www'];
  const stays = (name: string, script: string): object =>
    runs(`trap 'echo ${name} ends >> /www/index.html; cat /www/index.html; exit' TERM; ${script} & wait`, {
      volumes,
      stop_signal: 'TERM',
    });
  await deploy({
    shop: {
      ...stays(
        'main',
        'wget -qO- 127.0.0.1:81 >> /www/index.html; hostname >> /www/index.html; httpd -f -h /www',
      ),
      hostname: 'shop',
      ports: ['8081:80', { target: 80, published: 8082, mode: 'host' }],
      'x-probes': { readiness: { tcp: 80, interval: '300ms' } },
      'x-init-containers': {
        render: runs('echo rendered > /www/index.html', { volumes }),
        proxy: {
          ...stays(
            'proxy',
            'until test -e /go; do sleep 0.1; done; mkdir /p; echo proxied > /p/index.html; httpd -f -p 127.0.0.1:81 -h /p',
          ),
          sidecar: true,
          healthcheck: { test: 'wget -qO- 127.0.0.1:81', interval: '300ms', retries: 200 },
        },
        migrate: runs('wget -qO- 127.0.0.1:81 db >> /www/index.html', { volumes }),
      },
    },
  });
  const { id } = await taskOf('p_shop', ({ message }) => message.endsWith('waiting for sidecar proxy'));
  await daemon.kill();
  await daemon.start('daemon');
  await waitFor('a way in', () =>
    daemon.run('exec', '-d', '-c', 'proxy', id, 'touch', '/go').then(() => true),
  );
  assert.equal((await taskOf('p_shop', ({ state }) => state === 'running')).id, id);
  for (const port of [8081, 8082]) {
    const { body } = await waitFor(`port ${port}`, () => bed.client.fetch(`http://${host.address}:${port}/`));
    assert.equal(body, 'rendered\nproxied\nrows\nproxied\nshop\n');
  }

  await daemon.run('service', 'update', '-d', '--force', 'p_shop');
  await taskOf('p_shop', ({ state }) => state === 'shutdown');
  assert.match(
    await daemon.run('service', 'logs', '--raw', '-c', 'proxy', 'p_shop'),
    /main ends\nproxy ends/,
  );
});

test('an early sidecar stops with its job or with a failed init container; its own failure is named', async () => {
  const proxy = runs('sleep 1000', { sidecar: true });
  const pod = (init: object): object => runs('true', { ...ONCE, 'x-init-containers': init });
  const sick = { ...proxy, healthcheck: { test: 'false', interval: '300ms', retries: 1 } };
  await deploy({
    done: pod({ proxy }),
    late: pod({ proxy, migrate: runs('exit 7') }),
    sick: pod({ proxy: sick }),
    crashed: runs('sleep 1000', {
      ...ONCE,
      'x-init-containers': { proxy: runs('exit 5', { sidecar: true }) },
    }),
    gone: pod({ proxy: { ...sick, command: ['true'], healthcheck: { test: 'true', interval: '1h' } } }),
  });
  await taskOf('p_done', ({ state }) => state === 'complete');
  assert.equal(await errorOf('p_late'), 'task: non-zero exit (7): init container migrate failed');
  assert.match(await errorOf('p_sick'), /: sidecar proxy is unhealthy$/);
  assert.match(await errorOf('p_crashed'), /: sidecar proxy (failed|ended with exit code 5)$/);
  assert.equal(await errorOf('p_gone'), 'task: sidecar proxy ended before the main container began');
  await waitFor('nothing of them to run', async () =>
    (await containers()).every((name) => /p_(db|web|shop)/.test(name)),
  );
});

test('removed pods leave no container and no volume, even while an init container is running', async () => {
  await one.daemon.run('stack', 'rm', 'p');
  await waitFor('no container', async () => (await containers('?all=1')).length === 0);
  await waitFor('no volume', async () => {
    const { Volumes } = await one.engine.callJson<{ Volumes: unknown[] | null }>({
      method: 'GET',
      path: '/volumes',
    });
    return (Volumes ?? []).length === 0;
  });
});

test('a container restarts in its pod, with a fresh file system, across a daemon crash', async () => {
  const { daemon } = one;
  const volumes = ['/data'];
  await deploy({
    app: runs(
      'ls /dirty; touch /dirty; echo run >> /data/runs; until rm /data/crash; do sleep 0.1; done 2>&-; cat /data/runs; exit 3',
      {
        volumes,
        'x-pod': 'always',
        'x-init-containers': { setup: runs('echo kept >> /dev/shm/note', { volumes }) },
        'x-sidecars': { side: runs('echo side >> /data/runs; sleep 1000', { volumes }) },
      },
    ),
  });
  const { id } = await taskOf('p_app', ({ state }) => state === 'running');
  const look = (): Promise<string> =>
    daemon.run('exec', '-c', 'side', id, 'sh', '-c', 'cat /dev/shm/note; ip -o addr; touch /data/crash');
  const first = await look();
  assert.match(first, /^kept\n\d/);
  await taskOf('p_app', ({ members }) => members?.[1]?.restarts === 1 && members[1].isReady);
  await daemon.kill();
  await daemon.start('daemon');
  assert.equal(await waitFor('a way in', look), first);
  const { status } = await taskOf('p_app', ({ members }) => members?.[1]?.state === 'backoff');
  assert.deepEqual(
    [status.healthy, status.error],
    [false, 'restart 2 in 10 s after the main container exited with code 3'],
  );
  const { stdout, stderr } = await daemon.cli(['service', 'logs', '--raw', '--previous', 'p_app']);
  assert.deepEqual(stdout.trim().split('\n').toSorted(), ['run', 'run', 'side']);
  assert.match(stderr, /dirty: No such file/);
  assert.match(
    await daemon.run('events', '--since', '5m', '--until', '0s', '--logs'),
    /restart 2 .*\n(.*\n)*? +\| side/,
  );

  await daemon.run('service', 'rm', 'p_app');
  await waitFor('nothing of it to be left', async () => {
    const images = await one.engine.callJson<unknown>({ method: 'GET', path: '/images/json' });
    const { Volumes } = await one.engine.callJson<{ Volumes: unknown[] | null }>({
      method: 'GET',
      path: '/volumes',
    });
    const names = JSON.stringify([images, await containers('?all=1')]);
    return !/p_app|pause/.test(names) && (Volumes ?? []).length === 0;
  });
});

test('a pod keeps its volumes through a prune and a restart of the engine, and is reached at its loopback', async () => {
  const { daemon, engine, host } = one;
  const volumes = ['/data'];
  const crashTwice = 'echo run >> /data/log; [ $(wc -l < /data/log) -gt 3 ]';
  await deploy({
    kept: runs(`${crashTwice} && exec httpd -f -p 127.0.0.1:80 -h /data`, {
      volumes,
      'x-pod': 'always',
      'x-init-containers': { setup: runs('echo init >> /data/log', { volumes }) },
    }),
  });
  const { id } = await taskOf('p_kept', ({ members }) => members?.[1]?.exitsInRow === 2);
  await engine.call({ method: 'POST', path: '/containers/prune' });
  const log = async (): Promise<string> => (await host.fetch('http://127.0.0.1:9080/log')).body;
  await taskOf('p_kept', ({ state, healthy }) => state === 'running' && healthy !== false);
  const forward = daemon.follow(['port-forward', 'p_kept', '9080:80'], 'forward');
  assert.equal(await waitFor('the server', log), 'init\nrun\nrun\nrun\n');
  await engine.stop();
  await engine.start();
  await waitFor('the next run', async () => (await log()) === 'init\nrun\nrun\nrun\ninit\nrun\n');
  assert.deepEqual(
    (await daemon.tasks('p_kept')).map((task) => task.id),
    [id],
  );
  await forward.stop();
});

test('a pod keeps its id and its volumes on disk through a reboot, which erases its files in memory', async () => {
  const { daemon, engine } = one;
  const [volumes, secrets] = [['/data'], ['key']];
  const note = 'echo $(cat /run/secrets/key) $(grep -o ndots:. /etc/resolv.conf) >> /data/log';
  await deploy({
    booted: runs(`${note}; sleep 1000`, {
      ...{ volumes, secrets, dns_opt: ['ndots:5'], 'x-pod': 'always' },
      'x-init-containers': { setup: runs(note, { volumes, secrets }) },
    }),
  });
  const { id, nodeId } = await taskOf('p_booted', ({ state }) => state === 'running');
  const hasNotes = (count: number) => async (): Promise<boolean> => {
    assert.equal(await daemon.run('exec', id, 'cat', '/data/log'), 'sesame ndots:5\n'.repeat(count));
    return true;
  };
  await waitFor('the first run', hasNotes(2));
  await daemon.kill();
  await engine.stop();
  for (const place of ['/run', '/dev/shm'])
    rmSync(join(place, 'swarmd-secrets', nodeId), { recursive: true, force: true });
  await engine.start();
  await daemon.start('daemon');
  await waitFor('the next run', hasNotes(4), { timeoutMs: 40_000 });
});

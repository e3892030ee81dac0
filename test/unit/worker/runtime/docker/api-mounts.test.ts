/** Which mounts get the socket for tasks, and what becomes of containers that an earlier daemon started. */
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import type Dockerode from 'dockerode';
import { silentLogger } from '../../../../../src/base/log.ts';
import { defaultContainerSpec } from '../../../../../src/model/defaults.ts';
import type { Labels, Mount } from '../../../../../src/model/spec.ts';
import { type Remount, remount } from '../../../../../src/system/remount.ts';
import { ApiMounts } from '../../../../../src/worker/runtime/docker/api-mounts.ts';
import { aTask, aTaskSpec } from '../../../../support/fixtures/builders.ts';
import { SOCKET_LABEL } from '../../../../../src/model/meta.ts';

const TASK_SOCKET = '/data/tasks-api.sock';
const NOW_MS = 5_000;

function apiMounts(engineSocket = '/engine/api.sock', replace: typeof remount = async () => {}): ApiMounts {
  return new ApiMounts(`unix://${engineSocket}`, {
    api: { daemonSocketPath: '/data/swarmd.sock', open: async () => TASK_SOCKET },
    clock: { nowMs: () => NOW_MS },
    log: silentLogger,
    remount: replace,
  });
}

async function redirected(
  mounts: ApiMounts,
  mount: Partial<Mount>,
  labels: { readonly container?: Labels; readonly service?: Labels } = {},
): Promise<Mount | undefined> {
  const written: Mount = { type: 'bind', target: '/s', readOnly: true, ...mount };
  const container = { ...defaultContainerSpec, labels: labels.container ?? {}, mounts: [written] };
  const serviceAnnotations = { name: 'web', labels: labels.service ?? {} };
  const task = aTask('t', 's', 'assigned', { spec: aTaskSpec({ container }), serviceAnnotations });
  return (await mounts.redirect(task)).spec.container.mounts[0];
}

test("the engine's usual and configured sockets and swarmd's are redirected, without their bind options", async () => {
  const sources = ['/var/run/docker.sock', '/run/docker.sock', '//run/./docker.sock', '/engine/api.sock'];
  for (const source of [...sources, '/data/swarmd.sock']) {
    assert.deepEqual(await redirected(apiMounts(), { source, bind: { createMountpoint: true } }), {
      type: 'bind',
      source: TASK_SOCKET,
      target: '/s',
      readOnly: true,
    });
  }
});

test('a link to the socket is redirected; other sockets and directories are not', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'swarmd-api-mounts-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const [socket, link] = [join(directory, 'engine.sock'), join(directory, 'link.sock')];
  writeFileSync(socket, '');
  symlinkSync(socket, link);
  assert.equal((await redirected(apiMounts(socket), { source: link }))?.source, TASK_SOCKET);
  for (const source of ['/run/mysqld.sock', '/var/run', directory])
    assert.equal((await redirected(apiMounts(socket), { source }))?.source, source);
});

test("a label of the container or the service keeps the engine's socket, and an invalid one is refused", async () => {
  const mount = { source: '/var/run/docker.sock' };
  const engine = { [SOCKET_LABEL]: 'engine' };
  for (const labels of [{ container: engine }, { service: engine }])
    assert.equal((await redirected(apiMounts(), mount, labels))?.source, mount.source);
  await assert.rejects(redirected(apiMounts(), mount, { container: { [SOCKET_LABEL]: 'off' } }), {
    code: 'INVALID_ARGUMENT',
    message: /must be engine or swarm/,
  });
});

test('mounts stay as written once the engine has shown that it cannot see the socket', async () => {
  const mounts = apiMounts();
  const unseen = new Error(`bind source path does not exist: ${TASK_SOCKET}`);
  assert.equal(mounts.disableAfter(new Error('bind source path does not exist: /other')), false);
  assert.equal(mounts.disableAfter(unseen), true);
  assert.equal(mounts.disableAfter(unseen), false, 'one retry');
  assert.equal((await redirected(mounts, { source: '/run/docker.sock' }))?.source, '/run/docker.sock');
});

function container(Id: string, Status: string, Source: string): Dockerode.ContainerInspectInfo {
  const State = { Status, Running: Status === 'running', Paused: false, Restarting: false, Pid: 7 };
  const Mounts = [{ Source, Destination: '/s', RW: false }];
  return { Id, Name: Id, State, Mounts } as Dockerode.ContainerInspectInfo;
}

test('running containers of an earlier daemon get the new socket, once', async () => {
  const requests: Remount[] = [];
  const mounts = apiMounts(undefined, async (request) => void requests.push(request));
  for (const info of [
    container('redirected', 'running', TASK_SOCKET),
    container('redirected', 'running', TASK_SOCKET),
    container('of-0.1.0', 'running', '/data/swarmd.sock'),
    container('engine', 'running', '/var/run/docker.sock'),
    container('created', 'created', TASK_SOCKET),
    container('exited', 'exited', TASK_SOCKET),
  ]) {
    await mounts.adopt(info, () => assert.fail('nothing is stopped'));
  }
  const common = { pid: 7, source: TASK_SOCKET, targets: [{ path: '/s', readOnly: true }] };
  assert.deepEqual(requests, [
    { ...common, containerId: 'redirected' },
    { ...common, containerId: 'of-0.1.0' },
  ]);
});

test('a container whose socket cannot be mounted again is stopped, and counts as failed', async () => {
  const mounts = apiMounts(undefined, () => Promise.reject(new Error('EPERM')));
  let stops = 0;
  await mounts.adopt(container('c', 'running', TASK_SOCKET), async () => {
    stops++;
  });
  assert.equal(stops, 1);
  assert.equal(mounts.stopReason('c', NOW_MS + 1) ?? '', 'apiSocket');
  assert.equal(mounts.stopReason('c', NOW_MS - 1), undefined, 'it had ended by itself');
  assert.equal(mounts.stopReason('other', NOW_MS + 1), undefined);
});

test("nothing is mounted in a process that is not the container's", async () => {
  const request = { pid: process.pid, containerId: 'no-such-container', source: '/none', targets: [] };
  await assert.rejects(remount(request), /does not belong to the container|cannot be called/);
});

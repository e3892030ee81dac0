/** Anonymous volumes that end with their task are named. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LEVEL_0_3 } from '../../../../../src/base/feature-level.ts';
import { listVolumes } from '../../../../../src/manager/api/volumes/list.ts';
import { parseReports, statusAtLevel } from '../../../../../src/manager/cluster/dispatcher/requests.ts';
import { remove } from '../../../../../src/manager/controllers/volumes/core/records.ts';
import { dataChecks } from '../../../../../src/manager/controllers/volumes/core/reports.ts';
import { LOCAL_ADMIN } from '../../../../../src/model/access/caller.ts';
import { podState } from '../../../../../src/worker/core/pod.ts';
import { restartingPodState } from '../../../../../src/worker/core/pod-restarts.ts';
import type { RuntimeTaskState } from '../../../../../src/worker/types.ts';
import { target } from '../../../../support/fixtures/stack-cluster.ts';
import { N1, VolumeRig } from '../../../../support/fixtures/volume-controller.ts';

async function deployed(file: string): Promise<VolumeRig> {
  const rig = new VolumeRig();
  rig.join(N1);
  rig.changeNode(N1, ({ description }) => ({ description: { ...description, runsPods: true } }));
  await rig.call('stack.apply', { ...target(file, {}, 'shop'), prune: true, digest: null });
  await rig.pass(30_000, 6_000);
  return rig;
}

function findings({ view, cluster }: VolumeRig): string[] {
  return dataChecks(view, cluster.nowMs).map(({ message, remedy }) => `${message}; ${remedy}`);
}

test('those of a spec count once, but not for jobs, scratch data or other stacks, and warn only with a target', async () => {
  const rig = await deployed(`
services:
  db:
    image: db
    volumes: [/db, { type: tmpfs, target: /tmp }, { source: s, target: /s, volume: { x-scope: task } }]
    deploy: { replicas: 2 }
    x-init-containers: { setup: { image: db, volumes: [/setup] } }
    x-sidecars: { log: { image: log, volumes: [/db, /log] } }
  job: { image: db, volumes: [/job], deploy: { mode: replicated-job } }`);
  const { view, cluster } = rig;
  assert.match(
    findings(rig).join(),
    /task: \/db of shop_db, \/log in sidecar log of shop_db; .*named volume/,
  );
  const listed = (stack: string) =>
    listVolumes(view, { ...LOCAL_ADMIN, role: 'viewer', stacks: [stack] }, { name: null }, cluster.nowMs);
  assert.deepEqual([listed('shop').transient?.length, listed('other').transient], [2, undefined]);
  cluster.apply(view.all('backupTarget').map((one) => remove('backupTarget', one)));
  assert.deepEqual(findings(rig), []);
  assert.deepEqual(
    listed('shop').transient?.map(({ nodes }) => nodes.length),
    [1, 1],
  );
});

for (const combine of [podState, restartingPodState])
  test(`${combine.name} has those of a sidecar's image, and a report before the level rises counts`, async () => {
    const rig = await deployed(`
services:
  db: { image: db, x-sidecars: { log: { image: log, volumes: [logs:/logs] } } }
volumes: { logs: {} }`);
    const { id: taskId, status } = rig.view.all('task')[0] ?? assert.fail();
    const running = (...paths: string[]): RuntimeTaskState => {
      const container = { containerId: 'c', pid: 1, imageVolumes: paths.map((path) => ({ path })) };
      return { taskId, phase: 'running', container, ports: [], error: '' };
    };
    const states = new Map(
      Object.entries({ '': running('/logs/main'), log: running('/logs/part', '/queue') }),
    );
    const container = combine({ taskId, init: [], sidecars: ['log'] }, states, 0)?.container;
    const reports = parseReports(N1, { updates: [{ taskId, status: { ...status, container } }] });
    rig.cluster.apply(reports.map((one) => ({ ...one, status: statusAtLevel(one.status, LEVEL_0_3) })));
    const [part = '', whole = ''] = findings(rig);
    assert.match(part, /a part of shop_logs; .*"swarmd exec -c log \S+ tar -cC \/logs\/part /);
    assert.match(whole, /task: \/logs\/main of shop_db, \/queue in sidecar log of shop_db; /);
  });

/** Kubernetes manifests that 0.2.0 deploys, and what later versions must make of the same files. */
import assert from 'node:assert/strict';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { object, podSpec, workload } from '../../support/fixtures/kubernetes.ts';
import { waitFor } from '../../support/wait.ts';
import type { Daemon } from './daemon.ts';
import type { Host } from './hosts.ts';
import { BUSYBOX_IMAGE } from './images.ts';

const idle = { image: BUSYBOX_IMAGE, command: ['sleep', '600'] };
const once = podSpec({ image: BUSYBOX_IMAGE, command: ['true'] }, { restartPolicy: 'Never' });

const web = workload(
  'Deployment',
  'web',
  {},
  {
    containers: [
      { name: 'main', ...idle, volumeMounts: [{ name: 'settings', mountPath: '/settings' }] },
      { name: 'sidecar', ...idle },
    ],
    volumes: [{ name: 'settings', configMap: { name: 'settings' } }],
  },
);

const FILES = {
  db: [
    object('Secret', 'login', { stringData: { PASSWORD: 'first-one' } }),
    workload(
      'StatefulSet',
      'db',
      { serviceName: 'db', volumeClaimTemplates: [{ metadata: { name: 'data' }, spec: {} }] },
      podSpec(
        {
          ...idle,
          envFrom: [{ secretRef: { name: 'login' } }],
          volumeMounts: [{ name: 'data', mountPath: '/data' }],
        },
        { securityContext: { fsGroup: 999 } },
      ),
    ),
  ],
  web: [web],
  rest: [
    object('ConfigMap', 'settings', { data: { mode: 'fast' } }),
    object('Service', 'web', { spec: { selector: { app: 'web' }, ports: [{ port: 80 }] } }),
    { ...workload('Job', 'seed', {}, once), apiVersion: 'batch/v1' },
    object('CronJob', 'report', {
      apiVersion: 'batch/v1',
      spec: { schedule: '0 0 29 2 *', jobTemplate: { spec: { template: { spec: once } } } },
    }),
  ],
};

const directoryOf = (manager: Daemon): string => join((manager.place as Host).directory, 'manifests');

function deployment(manager: Daemon, file = ''): string[] {
  return ['stack', 'deploy', '--resolve-image', 'never', '-c', join(directoryOf(manager), file), 'blog'];
}

export async function deployManifests(manager: Daemon): Promise<void> {
  mkdirSync(directoryOf(manager));
  for (const [name, objects] of Object.entries(FILES))
    writeFileSync(
      join(directoryOf(manager), `${name}.yaml`),
      objects.map((one) => `---\n${JSON.stringify(one)}\n`).join(''),
    );
  await manager.run(...deployment(manager));
  for (const name of ['blog_db', 'blog_web']) await manager.waitForRunning(name, 1, 60_000);
  await manager.run('exec', 'blog_db', 'sh', '-c', 'echo $PASSWORD > /data/row');
  await waitFor('the end of the job', async () => {
    const [task] = await manager.call('task.list', { service: 'blog_seed', node: null, stack: null });
    return task?.status.state === 'complete' && task.desiredState !== 'running';
  });
}

/** It starts and stops no task, which the caller checks. */
export async function assertManifestsAreAdopted(manager: Daemon): Promise<void> {
  const services = async (): Promise<string[]> =>
    (await manager.call('service.list', { stack: 'blog' }))
      .map(({ id, spec, jobIteration }) => JSON.stringify([id, spec.name, spec.task, jobIteration]))
      .toSorted();
  const before = await services();
  const { code, stderr } = await manager.cli(deployment(manager, 'web.yaml'));
  assert.equal(code, 1);
  assert.match(stderr, /deploy all its files once.*blog_web would lose/s);
  for (const file of ['', '', 'web.yaml']) {
    assert.doesNotMatch(await manager.run(...deployment(manager, file)), /^(Creating|Updating|Removing)/m);
    assert.deepEqual(await services(), before);
  }
  assert.equal(await manager.run('exec', 'blog_db', 'cat', '/data/row'), 'first-one\n');
}

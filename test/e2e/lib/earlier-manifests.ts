/** Kubernetes manifests that a release deploys, and what later versions must make of the same files. */
import assert from 'node:assert/strict';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { object, podSpec, workload } from '../../support/fixtures/kubernetes.ts';
import type { Release } from '../../support/release.ts';
import { waitFor } from '../../support/wait.ts';
import type { Daemon } from './daemon.ts';
import type { Host } from './hosts.ts';
import { BUSYBOX_IMAGE } from './images.ts';

const idle = { image: BUSYBOX_IMAGE, command: ['sleep', '600'] };
const once = podSpec({ image: BUSYBOX_IMAGE, command: ['true'] }, { restartPolicy: 'Never' });

const settings = object('ConfigMap', 'settings', { data: { mode: 'fast' } });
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
    settings,
    object('Service', 'web', { spec: { selector: { app: 'web' }, ports: [{ port: 80 }] } }),
    { ...workload('Job', 'seed', {}, once), apiVersion: 'batch/v1' },
    object('CronJob', 'report', {
      apiVersion: 'batch/v1',
      spec: { schedule: '0 0 29 2 *', jobTemplate: { spec: { template: { spec: once } } } },
    }),
  ],
};

/** From 0.3.0 on, its pod waits for the Secret `later`. 0.2.0 refuses it. */
const waiting = workload(
  'Deployment',
  'waiting',
  {},
  podSpec({ ...idle, envFrom: [{ secretRef: { name: 'later' } }] }),
);

/**
 * It keeps both nodes with an engine on the stack's network. A leader before 0.4.0 does not send an ended
 * task to a node that has left the network, so that node would remove the Job's containers when it is
 * upgraded.
 */
const everywhere = workload('Deployment', 'everywhere', { replicas: 2 }, podSpec(idle));

const directoryOf = (manager: Daemon): string => join((manager.place as Host).directory, 'manifests');

function deployment(manager: Daemon, file = '', stack = 'blog'): string[] {
  return ['stack', 'deploy', '--resolve-image', 'never', '-c', join(directoryOf(manager), file), stack];
}

function writeManifests(manager: Daemon, name: string, objects: readonly object[]): void {
  mkdirSync(directoryOf(manager), { recursive: true });
  const text = objects.map((one) => `---\n${JSON.stringify(one)}\n`).join('');
  writeFileSync(join(directoryOf(manager), `${name}.yaml`), text);
}

/** Deploys the stack `blog`, and waits until nothing changes any more. */
export async function deployManifests(manager: Daemon, release: Release): Promise<void> {
  const hasFault = release === '0.2.0' || release === '0.3.0';
  for (const [name, objects] of Object.entries(FILES)) writeManifests(manager, name, objects);
  if (release !== '0.2.0') writeManifests(manager, 'waiting', [waiting]);
  if (hasFault) writeManifests(manager, 'everywhere', [everywhere]);
  await manager.run(...deployment(manager));
  if (hasFault) await manager.waitForRunning('blog_everywhere', 2, 60_000);
  for (const name of ['blog_db', 'blog_web']) await manager.waitForRunning(name, 1, 60_000);
  await manager.run('exec', 'blog_db', 'sh', '-c', 'echo $PASSWORD > /data/row');
  await waitFor('the end of the job', async () => {
    const [task] = await manager.call('task.list', { service: 'blog_seed', node: null, stack: null });
    return task?.status.state === 'complete' && task.desiredState !== 'running';
  });
}

/** A pod with a sidecar and a pod that waits, as the stack `pods` of 0.3.0 or later. */
export async function deployPods(manager: Daemon): Promise<void> {
  writeManifests(manager, 'pods', [settings, web, waiting]);
  await manager.run(...deployment(manager, '', 'pods'));
  await manager.waitForRunning('pods_web', 1, 60_000);
  const [task] = await manager.tasks('pods_waiting');
  assert.match(task?.spec.waitsFor ?? '', /later/);
}

export async function assertWaitingPodStarts(manager: Daemon): Promise<void> {
  await manager.waitForRunning('blog_waiting', 0);
  writeManifests(manager, 'later', [object('Secret', 'later', { stringData: { WORD: 'at-last' } })]);
  await manager.run(...deployment(manager, 'later.yaml'));
  await manager.waitForRunning('blog_waiting', 1, 60_000);
  assert.equal(await manager.run('exec', 'blog_waiting', 'sh', '-c', 'echo $WORD'), 'at-last\n');
}

/** It starts and stops no task, which the caller checks. */
export async function assertManifestsAreAdopted(manager: Daemon, release: Release): Promise<void> {
  const services = async (): Promise<string[]> =>
    (await manager.call('service.list', { stack: 'blog' }))
      .map(({ id, spec, jobIteration }) => JSON.stringify([id, spec.name, spec.task, jobIteration]))
      .toSorted();
  const before = await services();
  if (release === '0.2.0') {
    const { code, stderr } = await manager.cli(deployment(manager, 'web.yaml'));
    assert.equal(code, 1);
    assert.match(stderr, /deploy all its files once.*blog_web would lose/s);
  }
  for (const file of ['', '', 'web.yaml']) {
    assert.doesNotMatch(await manager.run(...deployment(manager, file)), /^(Creating|Updating|Removing)/m);
    assert.deepEqual(await services(), before);
  }
  assert.equal(await manager.run('exec', 'blog_db', 'cat', '/data/row'), 'first-one\n');
}

/** The operator's changes of Kubernetes objects, one at a time and in any order. */
import type { Caller } from '../../../src/model/access/caller.ts';
import type { ApiMethod, ApiParams, ApiResult } from '../../../src/model/api.ts';
import type { KubernetesDocument } from '../../../src/model/kubernetes/document.ts';
import { keepsRunning } from '../../../src/model/task-state.ts';
import { object, podSpec, workload } from '../../support/fixtures/kubernetes.ts';
import type { Dice } from '../draws.ts';
import type { Ledger } from './ledger.ts';
import { changeReach } from './reach-actions.ts';
import { claimOfVolume } from '../../../src/manager/state/volume-claims.ts';

export const NAMESPACE = 'kube';
/** The Pod with a timed toleration. */
export const GUEST = 'guest';
const DEPLOYER: Caller = { name: 'ci', role: 'deployer', stacks: [NAMESPACE], via: 'socket', from: 'sim' };

export type Call = <M extends ApiMethod>(
  method: M,
  params: ApiParams<M>,
  caller?: Caller,
) => Promise<ApiResult<M>>;

function anyPod(dice: Dice, mount: string, rest: object = {}, command = ['run']): object {
  const env = [
    { name: 'VERSION', value: String(dice.below(3)) },
    { name: 'PASSWORD', valueFrom: { secretKeyRef: { name: 'login', key: 'password' } } },
  ];
  const container = {
    command: dice.chance(80) ? ['exit', '1'] : command,
    env,
    volumeMounts: [{ name: mount, mountPath: '/data' }],
  };
  return podSpec(container, {
    terminationGracePeriodSeconds: 3,
    ...(mount === 'site' && { volumes: [{ name: 'site', configMap: { name: 'site' } }] }),
    ...(dice.chance(300) && { securityContext: { fsGroup: 2_000 } }),
    ...rest,
  });
}

function anyDocuments(dice: Dice): object[] {
  const replicas = dice.below(5);
  const rollingUpdate = dice.oneOf<object>(
    { maxSurge: 1, maxUnavailable: 0 },
    { maxSurge: 0, maxUnavailable: '50%' },
    {},
  );
  const strategy = (other: string, rolling: object) =>
    dice.chance(250) ? { type: other } : { type: 'RollingUpdate', rollingUpdate: rolling };
  const web = { replicas, strategy: strategy('Recreate', rollingUpdate), paused: dice.chance(100) };
  const retention = dice.chance(200) ? 'Delete' : 'Retain';
  const db = {
    replicas,
    updateStrategy: strategy('OnDelete', { partition: dice.oneOf(0, 0, 1) }),
    volumeClaimTemplates: [{ metadata: { name: 'data' }, spec: {} }],
    persistentVolumeClaimRetentionPolicy: { whenScaled: retention, whenDeleted: retention },
  };
  const agent = { updateStrategy: strategy('OnDelete', rollingUpdate) };
  const once = { restartPolicy: dice.oneOf('Never', 'OnFailure') };
  return [
    object('Secret', 'login', { stringData: { password: `value-${dice.below(2)}` } }),
    object('ConfigMap', 'site', { data: { page: String(dice.below(3)) } }),
    object('Service', 'web', { spec: { selector: { app: dice.oneOf('web', 'db') }, ports: [{ port: 80 }] } }),
    workload('Deployment', 'web', web, anyPod(dice, 'site')),
    workload('StatefulSet', 'db', db, anyPod(dice, 'data')),
    workload('DaemonSet', 'agent', agent, anyPod(dice, 'site')),
    workload('Job', 'migrate', { backoffLimit: 1 }, anyPod(dice, 'site', once, ['work', '4000'])),
  ];
}

export async function removeTask(ledger: Ledger, call: Call, name: string, caller?: Caller): Promise<void> {
  const tasks = await call('task.list', { service: name, node: null, stack: null });
  const task = ledger.world.dice.pick(tasks);
  if (task === undefined) return;
  ledger.removedTasks.add(task.id);
  const isEviction = name.startsWith(`${NAMESPACE}_`) && task.slot % 2 === 0;
  if (isEviction) await call('kubernetes.evict', { ref: task.id, dryRun: false }, caller);
  else await call('task.remove', { ref: task.id }, caller);
}

/** `stack deploy` of some of the files. */
async function deployFiles(ledger: Ledger, call: Call, caller?: Caller): Promise<void> {
  const { dice } = ledger.world;
  const documents = anyDocuments(dice)
    .filter(() => dice.chance(700))
    .map((one, index) => {
      const { metadata } = one as KubernetesDocument;
      const document = { ...one, metadata: { ...metadata, namespace: NAMESPACE } };
      return { document, file: 'app.yaml', lines: index + 1 };
    });
  const options = { prune: dice.chance(100), ...(dice.chance(200) && { atomicTimeoutMs: 15_000 }) };
  const target = { stack: NAMESPACE, definition: null, revision: null, digest: null };
  await call('stack.apply', { ...target, ...options, manifests: { documents } }, caller);
  ledger.count('action.object.deploy');
}

/** What swarmd's own commands do to the service of an object. */
async function changeService(ledger: Ledger, call: Call, ref: string, caller?: Caller): Promise<void> {
  const { dice } = ledger.world;
  const way = dice.oneOf('remove', 'rollback', 'removeTask', 'update', 'update', 'label');
  if (way === 'label') return labelPod(ledger, call, ref, caller);
  if (way === 'removeTask') return removeTask(ledger, call, ref, caller);
  const { meta, spec } = await call('service.inspect', { ref });
  if (way === 'remove') await call('service.remove', { ref }, caller);
  else if (way === 'rollback' || spec.selector)
    await call('service.rollback', { ref, version: meta.version }, caller);
  else {
    // A manifest can state the first, but not the second.
    const change = dice.oneOf<object>({ env: [`VERSION=${dice.below(3)}`] }, { init: true });
    const task = { ...spec.task, container: { ...spec.task.container, ...change } };
    await call('service.update', { ref, version: meta.version, spec: { ...spec, task } }, caller);
  }
}

async function labelPod(ledger: Ledger, call: Call, service: string, caller?: Caller): Promise<void> {
  const task = ledger.world.dice.pick(await call('task.list', { service, node: null, stack: null }));
  if (task === undefined) return;
  const pod = { kind: 'Pod', namespace: NAMESPACE, name: task.id, uid: task.id, dryRun: false };
  const document = object('Pod', task.id) as KubernetesDocument;
  const podMetadata = { labels: { tier: 'own' }, annotations: {} };
  await call('kubernetes.write', { ...pod, verb: 'update', document, podMetadata }, caller);
}

/** An update that cannot be pulled, then the loss of the old pods, and perhaps a switch to `OnDelete`. */
async function stallRollout(ledger: Ledger, call: Call): Promise<void> {
  const { dice, time } = ledger.world;
  const number = dice.below(1_000_000);
  const name = `stalled-${number}`;
  const write = { kind: 'StatefulSet', namespace: NAMESPACE, name, dryRun: false };
  const apply = async (verb: 'create' | 'update', command: string, spec: object = {}): Promise<void> => {
    const pod = podSpec({ command: [command], env: [{ name: 'VERSION', value: command }] });
    const document = workload(write.kind, name, spec, pod) as KubernetesDocument;
    await call('kubernetes.write', { ...write, verb, document });
    await time.sleep(3_000, null, 'client');
  };
  await apply('create', 'run');
  await apply('update', 'unpullable');
  const tasks = await call('task.list', { service: `${NAMESPACE}_${name}`, node: null, stack: null });
  for (const { id } of tasks.filter(keepsRunning)) {
    ledger.removedTasks.add(id);
    await call('task.remove', { ref: id });
  }
  if (number % 2 === 0) return;
  await time.sleep(3_000, null, 'client');
  await apply('update', 'unpullable', { updateStrategy: { type: 'OnDelete' } });
}

/** Gives a replica a fresh start: its claim is deleted, and then its pod. */
async function deleteClaim(ledger: Ledger, call: Call, caller?: Caller): Promise<void> {
  const claim = { kind: 'PersistentVolumeClaim', namespace: NAMESPACE, name: 'data-db-0' };
  ledger.deletedClaims.add(`${NAMESPACE}_${claim.name}`);
  await call('kubernetes.write', { ...claim, verb: 'delete', document: null, dryRun: false }, caller);
  ledger.count('action.object.deleteClaim');
  await removeTask(ledger, call, `${NAMESPACE}_db`, caller);
}

/** `kubectl set image` of a bare Pod, which changes its task in place. */
async function setImage(ledger: Ledger, call: Call, caller?: Caller): Promise<void> {
  const write = { kind: 'Pod', namespace: NAMESPACE, name: 'bare', dryRun: false };
  for (const image of ['app:1', 'app:2']) {
    const spec = podSpec({ image, command: ['run'] }, { terminationGracePeriodSeconds: 3 });
    const document = object(write.kind, write.name, { spec }) as KubernetesDocument;
    const stored = ledger.store?.get('kubernetesObject', `${NAMESPACE}/${NAMESPACE}/Pod/${write.name}`);
    await call('kubernetes.write', { ...write, verb: stored ? 'update' : 'create', document }, caller);
    await ledger.world.time.sleep(3_000, null, 'client');
  }
  ledger.count('action.object.setImage');
}

/** A bare Pod that tolerates the mix's taint for a while. Its node may get that taint before or after it. */
async function addGuest(ledger: Ledger, call: Call): Promise<void> {
  const { dice } = ledger.world;
  const tolerations = [{ key: 'special', operator: 'Exists', tolerationSeconds: dice.oneOf(0, 2, 5) }];
  const tainted = ledger.store?.all('node').find(({ taintedAt }) => taintedAt !== undefined);
  const rest = {
    terminationGracePeriodSeconds: 3,
    tolerations,
    nodeName: tainted?.description.hostname ?? '',
  };
  const document = object('Pod', GUEST, { spec: podSpec({ command: ['run'] }, rest) }) as KubernetesDocument;
  await call('kubernetes.write', {
    verb: 'create',
    kind: 'Pod',
    namespace: NAMESPACE,
    name: GUEST,
    document,
    dryRun: false,
  });
  ledger.count(tainted ? 'action.object.taintedGuest' : 'action.object.guest');
}

/** Starts a run of a CronJob, and deletes that Job before, while or after its pod runs. */
async function deleteRun(ledger: Ledger, call: Call, caller?: Caller): Promise<void> {
  const { dice, time } = ledger.world;
  const write = { kind: 'CronJob', namespace: NAMESPACE, name: 'report', dryRun: false };
  const ref = `${NAMESPACE}_${write.name}`;
  const pod = podSpec(
    { command: ['work', '4000'] },
    { restartPolicy: 'Never', terminationGracePeriodSeconds: 3 },
  );
  const spec = {
    schedule: '0 0 29 2 *',
    concurrencyPolicy: 'Forbid',
    jobTemplate: { spec: { template: { spec: pod } } },
  };
  const document = object(write.kind, write.name, { apiVersion: 'batch/v1', spec }) as KubernetesDocument;
  if (!ledger.store?.byName('service', ref))
    await call('kubernetes.write', { ...write, verb: 'create', document }, caller);
  const { id, jobIteration } = await call('service.run', { ref, replace: true }, caller);
  await time.sleep(dice.oneOf(1, 2_000, 6_000), null, 'client');
  ledger.removedRuns.add(`${id}/${jobIteration}`);
  const job = { ...write, kind: 'Job', name: `${write.name}-${jobIteration}` };
  await call('kubernetes.write', { ...job, verb: 'delete', document: null }, caller);
  ledger.count('action.object.deleteRun');
}

export async function changeObject(ledger: Ledger, call: Call): Promise<void> {
  const { dice } = ledger.world;
  if (dice.chance(150)) return changeReach(ledger, call, NAMESPACE);
  if (dice.chance(30)) return stallRollout(ledger, call);
  const caller = dice.chance(300) ? DEPLOYER : undefined;
  if (dice.chance(150)) return dice.oneOf(setImage, addGuest, deleteRun)(ledger, call, caller);
  if (dice.chance(250)) return deployFiles(ledger, call, caller);
  if (ledger.store && claimOfVolume(ledger.store, `${NAMESPACE}_data-db-0`) && dice.chance(200))
    return deleteClaim(ledger, call, caller);
  const document = dice.pick(anyDocuments(dice)) as KubernetesDocument;
  const { kind, metadata } = document;
  const stored = ledger.store?.get('kubernetesObject', `${NAMESPACE}/${NAMESPACE}/${kind}/${metadata.name}`);
  const write = { kind, namespace: NAMESPACE, name: metadata.name, document, dryRun: false };
  const way =
    stored === undefined ? 'create' : dice.oneOf('update', 'update', 'update', 'delete', 'other', 'other');
  if (way !== 'other')
    await call(
      'kubernetes.write',
      { ...write, verb: way, ...(way === 'delete' && { document: null, foreground: dice.chance(500) }) },
      caller,
    );
  else if (stored?.service !== undefined) await changeService(ledger, call, stored.service, caller);
  else {
    const revision = Math.max(1, (ledger.store?.get('stack', NAMESPACE)?.revision ?? 1) - dice.below(4));
    await call(
      'stack.apply',
      { stack: NAMESPACE, definition: null, revision, prune: false, digest: null },
      caller,
    );
  }
  ledger.count(`action.object.${way}`);
}

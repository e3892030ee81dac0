/** Every field in the spec of a workload, by Kubernetes' published schemas, takes effect or is warned of. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LEVEL_0_4 } from '../../../../../src/base/feature-level.ts';
import {
  type Definition,
  published,
} from '../../../../../src/manager/controllers/kubernetes/schema/published.ts';
import { deploy, object, podSpec, workload } from '../../../../support/fixtures/kubernetes.ts';
import { KubernetesCluster } from '../../../../support/fixtures/kubernetes-cluster.ts';

/** For each field, a value that is not its default. */
type Values = Readonly<Record<string, unknown>>;

const rolling = (key: string): Values => ({
  minReadySeconds: 7,
  [`${key}.rollingUpdate.maxUnavailable`]: 2,
});
const HONOURED: Readonly<Record<string, Values>> = {
  Deployment: {
    ...rolling('strategy'),
    'strategy.rollingUpdate.maxSurge': 2,
    'strategy.type': 'Recreate',
    paused: true,
    progressDeadlineSeconds: 30,
    replicas: 3,
  },
  StatefulSet: {
    ...rolling('updateStrategy'),
    'updateStrategy.rollingUpdate.partition': 1,
    'updateStrategy.type': 'OnDelete',
    'ordinals.start': 2,
    podManagementPolicy: 'Parallel',
    replicas: 3,
    serviceName: 'peers',
  },
  DaemonSet: {
    ...rolling('updateStrategy'),
    'updateStrategy.rollingUpdate.maxSurge': 2,
    'updateStrategy.type': 'OnDelete',
  },
  Job: {
    activeDeadlineSeconds: 30,
    backoffLimit: 2,
    backoffLimitPerIndex: 2,
    completionMode: 'Indexed',
    completions: 3,
    parallelism: 2,
    maxFailedIndexes: 1,
    podFailurePolicy: { rules: [{ action: 'FailJob', onExitCodes: { operator: 'In', values: [42] } }] },
    successPolicy: { rules: [{ succeededCount: 1 }] },
    suspend: true,
    ttlSecondsAfterFinished: 30,
  },
  CronJob: {
    concurrencyPolicy: 'Forbid',
    failedJobsHistoryLimit: 5,
    schedule: '0 1 * * *',
    startingDeadlineSeconds: 30,
    successfulJobsHistoryLimit: 5,
    suspend: true,
    timeZone: 'Europe/Berlin',
  },
};
const WARNED: Readonly<Record<string, Values>> = {
  Job: {
    managedBy: 'example.com/queue',
  },
};
/** These have tests of their own, but for the last: a task is always replaced only once it has ended. */
const OTHERS = new Set([
  ...['template', 'jobTemplate', 'volumeClaimTemplates', 'selector', 'manualSelector'],
  ...['persistentVolumeClaimRetentionPolicy', 'revisionHistoryLimit', 'podReplacementPolicy'],
]);

/** The paths below a definition, down to those in `known`. */
function fieldsOf({ properties = {} }: Definition, known: Values, prefix = ''): string[] {
  return Object.entries(properties).flatMap(([key, { $ref, allOf }]) => {
    if (OTHERS.has(key)) return [];
    const inner = published().definitions[($ref ?? allOf?.[0]?.$ref)?.split('/').at(-1) ?? ''];
    const path = prefix + key;
    return path in known || inner?.properties === undefined ? path : fieldsOf(inner, known, `${path}.`);
  });
}

/** @param isScheduled the Job is the template of a CronJob. */
function manifest(kind: string, path: string, value: unknown, isScheduled = false): object {
  const own = path.split('.').reduceRight((inner, key) => ({ [key]: inner }), value) as object;
  const isJob = kind.endsWith('Job');
  const template = { spec: podSpec({}, isJob ? { restartPolicy: 'Never' } : {}) };
  const cron = (job: object) => ({ schedule: '0 0 * * *', jobTemplate: { spec: { template, ...job } } });
  const spec = isScheduled ? cron(own) : { ...(kind === 'CronJob' ? cron({}) : { template }), ...own };
  return object(isScheduled ? 'CronJob' : kind, 'app', { apiVersion: isJob ? 'batch/v1' : 'apps/v1', spec });
}

for (const [kind, honoured] of Object.entries(HONOURED)) {
  const warned = WARNED[kind] ?? {};

  test(`${kind}: no field of its spec is dropped in silence`, async () => {
    const known = { ...honoured, ...warned };
    const name = `io.k8s.api.${kind.endsWith('Job') ? 'batch' : 'apps'}.v1.${kind}Spec`;
    const fields = fieldsOf(published().definitions[name] as Definition, known);
    assert.deepEqual(fields.toSorted(), Object.keys(known).toSorted());
    for (const isScheduled of kind === 'Job' ? [false, true] : [false]) {
      const plain = deploy([manifest(kind, 'none', undefined, isScheduled)]).service('app');
      for (const [path, value] of Object.entries(known)) {
        const document = manifest(kind, path, value, isScheduled);
        const files = deploy([document]);
        const api = await new KubernetesCluster(LEVEL_0_4).put(document);
        if (path in honoured) assert.notDeepEqual(files.service('app'), plain, path);
        for (const text of [files.warnings, api.warnings.join('\n')])
          assert.equal(text.includes(`spec.${path}: ignored: `), path in warned, `${path}: ${text}`);
      }
    }
  });
}

test('revisionHistoryLimit keeps more former templates than the usual ten', async () => {
  const cluster = new KubernetesCluster();
  const web = (version: number) =>
    workload('Deployment', 'web', { revisionHistoryLimit: 12 }, podSpec({ image: `app:${version}` }));
  for (let version = 1; version <= 15; version++) await cluster.put(web(version));
  assert.equal(cluster.stored(web(1))?.templates?.[0]?.revision, 3);
});

test('a CronJob for February 31 never runs, and a finalizer is warned of', async () => {
  const cluster = new KubernetesCluster();
  const template = { spec: podSpec({}, { restartPolicy: 'Never' }) };
  const spec = { schedule: '0 0 31 2 *', jobTemplate: { spec: { template } } };
  const job = object(
    'CronJob',
    'manual',
    { apiVersion: 'batch/v1', spec },
    { finalizers: ['example.com/keep'] },
  );
  assert.match((await cluster.put(job)).warnings.join(), /finalizers: ignored/);
  assert.equal(cluster.service('shop_manual').spec.schedule?.suspended, true);
});

test('the edits of a paused Deployment make one revision, so an undo skips those that never ran', async () => {
  const cluster = new KubernetesCluster();
  const web = (image: string, paused: boolean) =>
    workload('Deployment', 'web', { paused }, podSpec({ image }));
  for (const step of ['app:1', 'app:1!', 'app:2!', 'app:3!', 'app:3', 'app:4!', 'app:5'])
    await cluster.put(web(step.slice(0, 5), step.endsWith('!')));
  const { templates = [] } = cluster.stored(web('', false)) ?? {};
  assert.deepEqual(
    templates.map(({ revision, json }) => `${revision} ${/app:\d/.exec(json)?.[0]}`),
    ['1 app:1', '2 app:3', '3 app:5'],
  );
});

test('an object with an owner is said to outlast it', async () => {
  const ownerReferences = [{ apiVersion: 'v1', kind: 'ConfigMap', name: 'owner', uid: '1' }];
  const { warnings } = await new KubernetesCluster().put(
    object('ConfigMap', 'owned', {}, { ownerReferences }),
  );
  assert.match(warnings.join(), /stays when its owner is deleted/);
});

/** Manifests for a cluster that still has a manager of 0.2.0. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LEVEL_0_3 } from '../../../../../src/base/feature-level.ts';
import { LOCAL_ADMIN } from '../../../../../src/model/access/caller.ts';
import { object, podSpec, workload } from '../../../../support/fixtures/kubernetes.ts';
import { startManifestCli } from '../../../../support/fixtures/manifest-cli.ts';
import { TeamCluster } from '../../../../support/fixtures/team-cluster.ts';

const database = workload(
  'StatefulSet',
  'db',
  { serviceName: 'db', volumeClaimTemplates: [{ metadata: { name: 'data' }, spec: {} }] },
  podSpec(
    { volumeMounts: [{ name: 'data', mountPath: '/data' }], envFrom: [{ secretRef: { name: 'login' } }] },
    { securityContext: { fsGroup: 999 } },
  ),
);
const files = [
  object('Secret', 'login', { stringData: { PW: 'a' } }),
  database,
  workload('Deployment', 'web', { paused: true }),
  workload('Job', 'seed', { activeDeadlineSeconds: 5 }, podSpec({}, { restartPolicy: 'Never' })),
];

test('a deployment names what each workload runs without, also with --strict', async (t) => {
  const { cli, deploy, service } = await startManifestCli(t);
  const asOlder = async (send: () => Promise<unknown>): Promise<unknown> => {
    cli.interceptors.set('cluster.inspect', asOlder);
    return { ...((await send()) as object), featureLevel: LEVEL_0_3 - 1 };
  };
  cli.interceptors.set('cluster.inspect', asOlder);
  const { stderr } = await deploy(files, '--strict shop');
  assert.match(stderr, /warning: stdin:2: shop_db: until all managers are upgraded.*restart in place/);
  assert.match(stderr, /shop_db: .*a group for the content of a volume.*the guard that keeps a password/);
  assert.match(stderr, /shop_web: .*a rollout strategy; the pause of its rollout$/m);
  assert.match(stderr, /shop_seed: .*a limit of a whole job/);
  assert.equal(service('shop_db').spec.task.pod, undefined);
});

test('a write through the API is refused', async () => {
  const write = { verb: 'create', kind: 'StatefulSet', namespace: 'shop', name: 'db', document: database };
  await assert.rejects(
    new TeamCluster(LEVEL_0_3 - 1).as(LOCAL_ADMIN, 'kubernetes.write', write),
    /an object of Kubernetes needs feature level 8/,
  );
});

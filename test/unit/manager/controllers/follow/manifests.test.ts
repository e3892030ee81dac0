/** A followed repository of Kubernetes manifests. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { LEVEL_0_3 } from '../../../../../src/base/feature-level.ts';
import { ok } from '../../../../../src/base/result.ts';
import { runMethod } from '../../../../../src/manager/api/methods.ts';
import type { Repositories } from '../../../../../src/manager/calls/repositories.ts';
import type { LeaderMethod } from '../../../../../src/model/api.ts';
import { aCluster } from '../../../../support/fixtures/builders.ts';
import { loadTree } from '../../../../support/fixtures/commit.ts';
import { object, podSpec, workload } from '../../../../support/fixtures/kubernetes.ts';
import { apiContext, MemoryLog } from '../../../../support/fixtures/manager.ts';
import { textOf } from '../../../../support/fixtures/manifest-cli.ts';

const chart = (password: string, more: object = {}) => [
  object('Secret', 'login', { stringData: { password } }, { labels: { heritage: 'Helm' } }),
  workload(
    'StatefulSet',
    'db',
    { volumeClaimTemplates: [{ metadata: { name: 'data' }, spec: {} }], ...more },
    podSpec({
      envFrom: [{ secretRef: { name: 'login' } }],
      volumeMounts: [{ name: 'data', mountPath: '/data' }],
    }),
  ),
];

async function follow(t: TestContext, featureLevel: number) {
  const log = new MemoryLog();
  log.apply([{ kind: 'create', table: 'cluster', object: { ...aCluster(), featureLevel } }]);
  const commits = [chart('first-one')];
  const id = () => String(commits.length).repeat(40);
  const repositories: Repositories = {
    head: async () => ok(id()),
    load: async ({ spec, level = LEVEL_0_3 }, stack) => {
      const files = await loadTree(
        { [spec.composeFiles[0] ?? 'compose.yaml']: textOf(commits.at(-1) ?? []) },
        { stack, spec, level },
      );
      return ok({
        ...(files.ok ? files.value : assert.fail(files.reason.message)),
        commit: { id: id(), subject: 'Change' },
      });
    },
  };
  const context = { ...apiContext(log), repositories };
  const api = (method: LeaderMethod, params: object) =>
    runMethod(context, method, { stack: 'shop', ...params }, t.signal);
  await api('source.follow', {
    spec: { url: '/shop', composeFiles: ['app.yaml'], strict: true, resolveImage: 'never' },
  });
  const push = (objects: object[]) => {
    commits.push(objects);
    return api('source.sync', {});
  };
  return { store: log.store, push };
}

test('its commits are stored as objects, and keep a rendered password', async (t) => {
  const { store, push } = await follow(t, LEVEL_0_3);
  assert.equal(store.count('kubernetesObject'), 2);
  await push(chart('second-one', { replicas: 2 }));
  assert.match(
    store.get('source', 'shop')?.applied.warnings.join() ?? '',
    /^app\.yaml:1: Secret\/login: .* keeps/,
  );
  assert.deepEqual(
    [store.count('secret'), store.byName('service', 'shop_db')?.spec.mode],
    [1, { kind: 'replicated', replicas: 2 }],
  );
  await assert.rejects(
    push(chart('third-one', { replica: 3 })),
    /app\.yaml:2: .*replica: .*refused by --strict/,
  );
});

test('a cluster that is being upgraded gets the services alone', async (t) => {
  const { store } = await follow(t, LEVEL_0_3 - 1);
  assert.deepEqual([store.count('kubernetesObject'), store.count('service')], [0, 1]);
});

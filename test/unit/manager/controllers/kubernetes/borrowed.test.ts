/** A Secret or ConfigMap that a pod gets from another stack of its namespace. */
import assert from 'node:assert/strict';
import { Buffer } from 'node:buffer';
import { describe, test } from 'node:test';
import { type Caller, LOCAL_ADMIN } from '../../../../../src/model/access/caller.ts';
import { secretIdsOf } from '../../../../../src/model/file-references.ts';
import type { StackChanges } from '../../../../../src/model/stack/api.ts';
import { object, podSpec, workload } from '../../../../support/fixtures/kubernetes.ts';
import { deployerOf, KubernetesCluster } from '../../../../support/fixtures/kubernetes-cluster.ts';

for (const [kind, reference] of [
  ['Secret', 'secretRef'],
  ['ConfigMap', 'configMapRef'],
] as const) {
  const lent = (A: string, namespace = 'shop') =>
    object(kind, 'shared', { [kind === 'Secret' ? 'stringData' : 'data']: { A } }, { namespace });
  const pod = podSpec({
    envFrom: [{ [reference]: { name: 'shared' } }],
    volumeMounts: [{ name: 'data', mountPath: '/data' }],
  });
  const claims = { serviceName: 'db', volumeClaimTemplates: [{ metadata: { name: 'data' }, spec: {} }] };
  const user = workload('StatefulSet', 'db', claims, pod, { namespace: 'shop' });

  const start = () => {
    const cluster = new KubernetesCluster();
    const call = async (method: 'stack.apply' | 'stack.remove', params: object, caller = LOCAL_ADMIN) => {
      cluster.log.nowMs += 1_000;
      const changes = (await cluster.as(caller, method, params)) as StackChanges;
      await cluster.keep();
      return [...changes.warnings, ...(changes.notes ?? [])].join('\n');
    };
    const task = () => cluster.store.byName('service', 'app_db')?.spec.task ?? assert.fail();
    return {
      cluster,
      call,
      task,
      deploy: (stack: string, objects: readonly object[], caller: Caller = LOCAL_ADMIN, prune = false) => {
        const documents = objects.map((document) => ({ document, file: '-', lines: 1 }));
        return call('stack.apply', { stack, prune, manifests: { documents } }, caller);
      },
      value: () =>
        [
          ...secretIdsOf(task()).map((id) =>
            Buffer.from(cluster.store.get('secret', id)?.spec.data ?? '', 'base64').toString(),
          ),
          ...task().container.env.flatMap((line) => /^A=(.*)/.exec(line)?.[1] ?? []),
        ].join(),
      pending: () => cluster.stored(user)?.pending,
    };
  };

  describe(`a ${kind} of another stack`, () => {
    test('ends a wait, is followed, and yields to one of the own stack', async () => {
      const { deploy, value, pending } = start();
      await deploy('app', [user]);
      await deploy('base', [lent('elsewhere', 'other')]);
      assert.deepEqual(pending(), [`waits for ${kind} shared`]);
      await deploy('base', [lent('1')]);
      assert.deepEqual([value(), pending()], ['1', undefined]);
      await deploy('base', [lent('2')]);
      assert.equal(value(), '2');
      await deploy('app', [lent('own')]);
      await deploy('base', [lent('3')]);
      assert.equal(value(), 'own');
    });

    for (const way of ['kubectl delete', '--prune', 'stack rm'] as const) {
      test(`its user keeps its tasks and the value after ${way}, and follows the next one`, async () => {
        const { cluster, call, deploy, task, value, pending } = start();
        await deploy('base', [lent('1')]);
        await deploy('app', [user]);
        const before = task();
        if (way === 'kubectl delete') await cluster.delete(lent('1'));
        else if (way === '--prune') await deploy('base', [lent('1', 'other')], LOCAL_ADMIN, true);
        else await call('stack.remove', { stack: 'base' });
        await cluster.keep(60);
        assert.deepEqual([task(), value(), pending()], [before, '1', [`waits for ${kind} shared`]]);
        const warnings = await deploy('base', [lent('2')]);
        assert.deepEqual([value(), pending()], ['2', undefined]);
        assert.equal(/a workload of stack app may have the old value/.test(warnings), kind === 'Secret');
      });
    }

    test('a writer who may not see that stack waits, also when an admin changes either', async () => {
      const { deploy, value, pending } = start();
      await deploy('base', [lent('1')]);
      await deploy('app', [user], deployerOf('app', 'shop'));
      await deploy('base', [lent('2')]);
      await deploy('app', [object('ConfigMap', 'other')]);
      assert.deepEqual([value(), pending()], ['', [`waits for ${kind} shared`]]);
      await deploy(
        'app',
        [workload('StatefulSet', 'db', claims, { ...pod, priority: 0 }, { namespace: 'shop' })],
        deployerOf('app', 'shop', 'base'),
      );
      assert.equal(value(), '2');
    });

    test('one whose writer has no rights in the namespace serves no other stack', async () => {
      const { deploy, value } = start();
      await deploy('base', [lent('planted')], deployerOf('base'));
      await deploy('app', [user]);
      assert.equal(value(), '');
    });

    if (kind !== 'Secret') return;

    test('its rollback warns of a user with a volume', async () => {
      const { call, deploy, value } = start();
      await deploy('base', [lent('1')]);
      await deploy('base', [lent('2')]);
      await deploy('app', [user]);
      const warnings = await call('stack.apply', { stack: 'base', revision: 1 });
      assert.equal(value(), '1');
      assert.match(warnings, /Secret shared changes, but a workload of stack app/);
    });

    for (const isPruned of [false, true])
      test(`${isPruned ? '--prune' : 'stack rm'} warns, because a namesake may take its place`, async () => {
        const { call, deploy, value } = start();
        await deploy('base', [lent('1')]);
        await deploy('app', [user]);
        await deploy('copy', [lent('2')]);
        assert.equal(value(), '1');
        const warnings = await (isPruned
          ? deploy('base', [lent('1', 'other')], LOCAL_ADMIN, true)
          : call('stack.remove', { stack: 'base' }));
        assert.equal(value(), '2');
        assert.match(warnings, /Secret shared goes, but a workload of stack app/);
      });
  });
}

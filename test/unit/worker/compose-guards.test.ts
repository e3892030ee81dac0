import assert from 'node:assert/strict';
import { test } from 'node:test';
import { NAMESPACE_LABEL } from '../../../src/model/network/reach.ts';
import { STACK_LABEL } from '../../../src/model/objects.ts';
import { guardsFor } from '../../../src/worker/runtime/docker/compose-guards.ts';
import { aTask, aTaskSpec } from '../../support/fixtures/builders.ts';

function guardedNetworks(labels, mount) {
  const mounts = [{ type: 'volume', source: 'shop_rows', target: '/data', ...mount }];
  const spec = aTaskSpec({
    container: { ...aTaskSpec().container, mounts },
    networks: [{ target: 'n1', aliases: [] }],
  });
  const task = aTask('t1', 'db', 'running', { spec, serviceAnnotations: { name: 'shop_db', labels } });
  return [...guardsFor([task], () => 'shop_back').networks.keys()];
}

test('a stack from stack deploy is guarded while it writes data', () => {
  assert.deepEqual(guardedNetworks({ [STACK_LABEL]: 'shop' }, {}), ['shop_default', 'shop_back']);
  assert.deepEqual(guardedNetworks({ [STACK_LABEL]: 'shop' }, { readOnly: true }), []);
});

test('a stack with only external networks is guarded by the name of its container', () => {
  const guarded = (labels) => {
    const mounts = [{ type: 'volume', source: 'shop_rows', target: '/data' }];
    const spec = aTaskSpec({
      container: { ...aTaskSpec().container, mounts, labels },
      networks: [{ target: 'n1', aliases: [] }],
    });
    const serviceAnnotations = { name: 'shop_db', labels: { [STACK_LABEL]: 'shop' } };
    const task = aTask('t1', 'db', 'running', { spec, serviceAnnotations, slot: 1 });
    const status = { ...task.status, container: { containerId: 'c1' } };
    return [...guardsFor([{ ...task, status }], () => 'proxy').containers];
  };
  assert.deepEqual(guarded({}), [['shop-db-1', 'c1']]);
  assert.deepEqual(guarded({ [NAMESPACE_LABEL]: 'default' }), [], 'Compose runs no manifests');
});

test('a service outside a stack has no name that Compose would use', () => {
  assert.deepEqual(guardedNetworks({}, {}), []);
});

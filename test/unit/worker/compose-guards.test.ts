import assert from 'node:assert/strict';
import { test } from 'node:test';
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

test('a service outside a stack has no name that Compose would use', () => {
  assert.deepEqual(guardedNetworks({}, {}), []);
});

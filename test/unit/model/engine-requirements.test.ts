import assert from 'node:assert/strict';
import { test } from 'node:test';
import { defaultContainerSpec, defaultTaskSpec } from '../../../src/model/defaults.ts';
import { engineRequirements, unmetRequirement } from '../../../src/model/placement/engine-requirements.ts';
import type { ContainerSpec } from '../../../src/model/spec.ts';

const needs = (container: Partial<ContainerSpec>) =>
  engineRequirements({ ...defaultTaskSpec, container: { ...defaultContainerSpec, ...container } });

test('settings that older engines would ignore name the version that honours them', () => {
  const at = { target: '/x', readOnly: true };
  for (const [container, major] of [
    [{ healthCheck: { test: [], startIntervalMs: 5 } }, 25],
    [{ mounts: [{ ...at, type: 'image', source: 'a' }] }, 28],
    [{ mounts: [{ ...at, type: 'volume', source: 'a', volume: { subpath: 'b' } }] }, 26],
    [{ mounts: [{ ...at, type: 'bind', source: '/a', bind: { readOnlyForceRecursive: true } }] }, 25],
    [{ mounts: [{ ...at, type: 'bind', source: '/a:b', bind: { createMountpoint: true } }] }, 23],
  ] as const satisfies [Partial<ContainerSpec>, number][]) {
    const found = needs(container);
    assert.deepEqual(
      found.map((need) => need.major),
      [major],
    );
    assert.equal(unmetRequirement(found, `${major}.0.1`), undefined);
    assert.equal(unmetRequirement(found, '20.10.24+dfsg1')?.major, major);
    assert.equal(unmetRequirement(found, ''), undefined);
  }
  assert.deepEqual(
    needs({ mounts: [{ ...at, type: 'bind', source: '/a', bind: { createMountpoint: true } }] }),
    [],
  );
});

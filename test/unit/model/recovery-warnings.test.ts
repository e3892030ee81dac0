import assert from 'node:assert/strict';
import { test } from 'node:test';
import { forcedClusterWarnings } from '../../../src/model/workload/fence-warnings.ts';
import { aService } from '../../support/fixtures/builders.ts';

function risks(volumeAffinity: 'preferred' | 'required', volume: object): string | undefined {
  const { spec, ...service } = aService('db');
  const task = { ...spec.task, placement: { ...spec.task.placement, volumeAffinity } };
  const volumes = [{ isLocal: true, serviceIds: [service.id], ...volume }];
  const warnings = forcedClusterWarnings([{ ...service, spec: { ...spec, task } }], volumes as never);
  return warnings
    .join()
    .match(/twice|empty|moved/g)
    ?.join(' ');
}

test('a forced cluster warns only of the risks that its volumes have', () => {
  assert.equal(risks('preferred', { serviceIds: [] }), 'twice');
  assert.equal(risks('preferred', { isLocal: false }), 'twice');
  assert.equal(risks('preferred', { managed: [{}] }), 'twice moved');
  assert.equal(risks('required', { managed: [{}] }), 'twice empty');
  assert.equal(risks('required', {}), 'twice empty moved');
});

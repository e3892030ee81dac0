import assert from 'node:assert/strict';
import { test } from 'node:test';
import { defaultTaskSpec } from '../../../src/model/defaults.ts';
import type { TaskSpec } from '../../../src/model/spec.ts';
import { type AttachmentFacts, taskNetworking } from '../../../src/network/task-networking.ts';
import { makeTask } from '../../support/fixtures/planner.ts';
import { network } from '../../support/fixtures/routing.ts';

const [app, ingress] = [network('app', 1), network('ingress', 0, { ingress: true })];

function networkingOf(more: Partial<TaskSpec>, facts: Partial<AttachmentFacts>) {
  const task = {
    ...makeTask('t', { service: 'db' }),
    spec: { ...defaultTaskSpec, networks: [{ target: app.id, aliases: [] }], ...more },
    networks: [app, ingress].map(({ id, vni }) => ({
      networkId: id,
      address: `10.0.${vni}.5/24`,
      aliases: [],
    })),
  };
  const { attachments, ingressLink } = taskNetworking(task, [app, ingress], {
    overlay: true,
    gatewayDns: true,
    mtuOf: () => 1450,
    ...facts,
  });
  return [attachments.map(({ address }) => address), ingressLink && [ingressLink.address, ingressLink.own]];
}

const container = { ...defaultTaskSpec.container, labels: { 'swarmd.namespace': 'shop' } };
const pod = { pod: { restart: 'always' }, container } as const;

test('the engine, which would answer for its host name there, does not have a pod on the ingress network', () => {
  assert.deepEqual(networkingOf(pod, { linksPods: true }), [['10.0.1.5'], ['10.0.0.5/24', '10.0.1.5']]);
  assert.deepEqual(networkingOf(pod, { overlay: false }), [['10.0.1.5'], undefined]);
});

test('the engine links all other tasks, and pods where the node cannot', () => {
  const both = [['10.0.0.5', '10.0.1.5'], undefined];
  assert.deepEqual(networkingOf({}, { linksPods: true }), both);
  assert.deepEqual(networkingOf({ pod: pod.pod }, { linksPods: true }), both);
  assert.deepEqual(networkingOf({ ...pod, engineRuntime: 'runsc' }, { linksPods: true }), both);
  assert.deepEqual(networkingOf(pod, {}), both);
});

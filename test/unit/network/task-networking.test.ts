import assert from 'node:assert/strict';
import { test } from 'node:test';
import { taskNetworking } from '../../../src/network/task-networking.ts';
import { namespaceCommands } from '../../../src/worker/runtime/process/sandbox/network.ts';
import { network } from '../../support/fixtures/routing.ts';
import { makeTask } from '../../support/fixtures/worker.ts';

const app = network('app', 4097);
const ingress = network('ingress', 4096, { ingress: true });
const facts = { overlay: true, gatewayDns: true, mtuOf: () => 1_450 };
const task = makeTask({
  networks: [
    { networkId: app.id, address: '10.16.1.5/24', address6: 'fd00::5/64', aliases: [] },
    { networkId: ingress.id, address: '10.16.0.5/24', aliases: [] },
  ],
});

test('a process gets a device per network, its default route on the ingress network, and DNS on its own', () => {
  const { namespace, attachments } = taskNetworking(task, [app, ingress], facts);
  assert.deepEqual(attachments, []);
  assert.ok(namespace !== undefined);
  assert.deepEqual(
    namespace.links.map(({ bridge, address, gateway }) => [bridge, address, gateway]),
    [
      ['sw4096', '10.16.0.5/24', '10.16.0.2'],
      ['sw4097', '10.16.1.5/24', undefined],
    ],
  );
  assert.deepEqual(namespace.dnsServers, ['10.16.1.2']);
  const { onNode, inside } = namespaceCommands(task.id, namespace);
  const devices = onNode.flatMap((command) => /^link add (\S+) /.exec(command)?.[1] ?? []);
  assert.equal(new Set(devices).size, 2);
  assert.ok(devices.every((device) => device.length <= 15));
  assert.ok(inside.includes('route replace default via 10.16.0.2 dev eth0'));
  assert.ok(inside.includes('addr add fd00::5/64 dev eth1 nodad'));
});

test('a process uses the network of its node where it names none, or the node has no overlay', () => {
  assert.equal(taskNetworking(makeTask(), [], facts).namespace, undefined);
  assert.equal(taskNetworking(task, [app, ingress], { ...facts, overlay: false }).namespace, undefined);
});

/** A port that is published on one address, from the compose file to the node. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { IngressTable } from '../../../src/ingress/table.ts';
import { portsAgree } from '../../../src/manager/planning/allocator/port-allocation.ts';
import { filters } from '../../../src/manager/planning/scheduler/filters.ts';
import type { NodeInfo } from '../../../src/manager/planning/scheduler/node-info.ts';
import { defaultTaskSpec } from '../../../src/model/defaults.ts';
import { taskEndpoint } from '../../../src/model/task-currency.ts';
import { recordPorts } from '../../../src/model/network/port-addresses.ts';
import type { PortConfig, ServiceSpec } from '../../../src/model/spec.ts';
import { validateServiceSpec } from '../../../src/model/validation/service.ts';
import { aNode, aService, aTask } from '../../support/fixtures/builders.ts';
import { endpoint, network, routing, service } from '../../support/fixtures/routing.ts';
import { load } from '../../support/fixtures/stack-files.ts';

function specOf(ports: string): ServiceSpec {
  return load(`services: {web: {image: x, ports: [${ports}]}}`).services[0] as ServiceSpec;
}

const everywhere = specOf('"8080:80"');
const loopback = specOf('"127.0.0.1:8080:80"');

test('the short and the long syntax mean the same', () => {
  assert.deepEqual(specOf('{host_ip: 127.0.0.1, published: 8080, target: 80}').endpoint, loopback.endpoint);
  assert.deepEqual(specOf('{host_ip: 0.0.0.0, published: 8080, target: 80}').endpoint, everywhere.endpoint);
  assert.throws(() => specOf('{host_ip: localhost, target: 80}'), /host_ip.*invalid IP address "localhost"/);
});

test('the API refuses addresses that a node could not honour', () => {
  const problem = (changes: Partial<PortConfig>, task = loopback.task): string => {
    const ports = loopback.endpoint.ports.map((port) => ({ ...port, ...changes }));
    const result = validateServiceSpec({ ...loopback, task, endpoint: { mode: 'vip', ports } });
    return result.ok ? '' : result.reason;
  };
  assert.equal(problem({}), '');
  assert.match(problem({ hostIps: [] }), /needs an address/);
  assert.match(problem({ hostIps: ['1.2.3.4 }'] }), /invalid IP address/);
  assert.match(problem({ hostIps: ['0::1'] }), /write "0::1" as "::1"/);
  assert.match(problem({ hostIps: ['::'] }), /omit it/);
  assert.match(
    problem({ publishMode: 'host' }, { ...loopback.task, runtime: 'process' }),
    /opens the port itself/,
  );
});

test('adding an address changes the allocated port and replaces the tasks', () => {
  const published = (spec: ServiceSpec): boolean =>
    portsAgree(aService('web', { spec, endpoint: { ports: everywhere.endpoint.ports, virtualIps: [] } }));
  assert.deepEqual([published(everywhere), published(loopback)], [true, false]);
  assert.notEqual(
    taskEndpoint(loopback.endpoint, defaultTaskSpec),
    taskEndpoint(everywhere.endpoint, defaultTaskSpec),
  );
});

test('its tasks are kept off a worker that would ignore the address', () => {
  const filter = filters.find(({ name }) => name === 'host-ips');
  const accepts = ({ endpoint: { ports } }: ServiceSpec, featureLevel: number): boolean => {
    const node = aNode('n');
    const info = { node: { ...node, description: { ...node.description, featureLevel } } } as NodeInfo;
    return filter?.prepare(aTask('t', 'web', 'pending', { endpointPorts: ports }))?.(info) ?? true;
  };
  assert.deepEqual([accepts(loopback, 1), accepts(loopback, 2), accepts(everywhere, 1)], [false, true, true]);
});

test("the proxy does not use another node's loopback port as the path to a task", () => {
  const ingress = network('ingress', 4096, { ingress: true });
  const { ports } = specOf('"8080:80", {host_ip: 127.0.0.1, published: 81, target: 80, mode: host}').endpoint;
  const task = endpoint('web', 1, {
    nodeId: 'node-b',
    on: [[ingress, '10.16.0.11']],
    ports: [{ protocol: 'tcp', targetPort: 80, hostPort: 81 }],
  });
  const state = routing({
    networks: [ingress],
    services: [service('web', recordPorts(ports))],
    endpoints: [task],
  });
  const [backend] =
    new IngressTable({ nodeId: 'node-a', overlay: true }).update(state).get('tcp/8080')?.backends ?? [];
  assert.deepEqual([backend?.host, backend?.port], ['10.16.0.11', 80]);
});

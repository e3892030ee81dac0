/** The ways in which a priority is set, and who may set or see one. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  serviceSpecFromDocker,
  serviceSpecToDocker,
} from '../../../../../src/http/docker/convert/service-spec.ts';
import { covers, parseGrant } from '../../../../../src/model/access/grant.ts';
import type { ServiceSpec } from '../../../../../src/model/spec.ts';
import { TestCli } from '../../../../support/cli.ts';
import { deploy, object, podSpec, workload } from '../../../../support/fixtures/kubernetes.ts';

const settingsOf = ({ priority, preemption }: ServiceSpec): unknown[] => [priority, preemption];

test('flags set and remove a priority, and an update through Docker keeps it', async () => {
  const cli = new TestCli();
  const run = async (line: string): Promise<number> => (await cli.run(...line.split(' '))).exitCode;
  const spec = (): ServiceSpec => cli.api.service('db').spec;
  await run('service create -d --name db --priority 2000000000 --preemption never app');
  await run('service update -d --replicas 2 db');
  assert.deepEqual(settingsOf(serviceSpecFromDocker(serviceSpecToDocker(spec()), spec())), [2e9, 'never']);
  for (const bad of ['--priority high', '--priority 1.5', '--priority 2147483648', '--preemption always'])
    assert.equal(await run(`service update -d ${bad} db`), 125, bad);
  await run('service update -d --priority -5 --preemption lower db');
  assert.deepEqual(settingsOf(spec()), [-5, undefined]);
  await run('service update -d --priority 0 db');
  assert.deepEqual(settingsOf(spec()), [undefined, undefined]);
});

test('a grant allows the priorities up to its own', () => {
  const grant = parseGrant('service-priority=100');
  assert.ok(grant.ok);
  const allowed = ['9', '100', '101'].map((value) =>
    covers(grant.value, { kind: 'service-priority', value }),
  );
  assert.deepEqual(allowed, [true, true, false]);
  assert.equal(parseGrant('service-priority=1*').ok, false);
});

test('a pod has the priority of its class, or of the default one', () => {
  const apiVersion = 'scheduling.k8s.io/v1';
  const pod = (name: string, settings: object): object =>
    workload('Deployment', name, {}, podSpec({}, settings));
  const { service, warnings } = deploy([
    object('PriorityClass', 'batch', { apiVersion, value: 50, preemptionPolicy: 'Never', description: 'x' }),
    object('PriorityClass', 'usual', { apiVersion, value: -1, globalDefault: true }),
    pod('a', { priorityClassName: 'batch' }),
    pod('b', {}),
    pod('c', { priorityClassName: 'system-node-critical' }),
    pod('d', { priorityClassName: 'elsewhere' }),
    pod('e', { priorityClassName: 'elsewhere', priority: 7 }),
  ]);
  assert.deepEqual(
    ['a', 'b', 'c', 'd', 'e'].map((name) => service(name).priority),
    [50, -1, 2_000_001_000, undefined, 7],
  );
  assert.equal(service('a').preemption, 'never');
  assert.match(warnings, /^[^\n]*Deployment\/d[^\n]*no PriorityClass elsewhere[^\n]*$/);
});

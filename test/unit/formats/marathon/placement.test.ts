/** Marathon's operators and roles, from JSON to placed tasks. */
import assert from 'node:assert/strict';
import test from 'node:test';
import { readMarathon } from '../../../../src/stacks/formats/marathon/front-end.ts';
import type { NodeSpec } from '../../../../src/model/spec.ts';
import { translateText } from '../../../support/fixtures/formats.ts';
import { PlannedCluster } from '../../../support/fixtures/planned-cluster.ts';

const NODES = {
  a1: { labels: { rack: 'rack-1', zone: 'east' } },
  a2: { labels: { rack: 'rack-1' } },
  b1: { labels: { rack: 'rack-2' } },
  c1: { labels: { rack: 'rack-10' } },
  _1: {},
};

function placesOf(instances: number, app: object, nodes: Record<string, Partial<NodeSpec>> = NODES): string {
  const text = JSON.stringify({ id: 'web', cmd: 'serve', cpus: 0.1, ports: [], instances, ...app });
  const [{ name, mode, task } = assert.fail()] = translateText(readMarathon, text).services;
  const cluster = new PlannedCluster(nodes);
  cluster.deploy({ name, mode, task: { ...task, networks: [] } });
  return cluster.places(name).join(' ');
}

const cases: readonly (readonly [constraint: readonly string[], instances: number, places: RegExp])[] = [
  [['hostname', 'UNIQUE'], 6, /^_1 a1 a2 b1 c1$/],
  [['rack', 'UNIQUE'], 5, /^a. b1 c1$/],
  [['rack', 'CLUSTER', 'rack-1'], 4, /^a1 a1 a2 a2$/],
  [['rack', 'CLUSTER'], 4, /^a1 a1 a2 a2$/],
  [['hostname', 'CLUSTER', ''], 3, /^(..) \1 \1$/],
  [['@hostname', 'CLUSTER', 'b1'], 2, /^b1 b1$/],
  [['@zone', 'IS', 'east'], 2, /^a1 a1$/],
  [['rack', 'GROUP_BY'], 6, /^a1 a2 b1 b1 c1 c1$/],
  [['rack', 'GROUP_BY', '3'], 6, /^a1 a2 b1 b1 c1 c1$/],
  [['rack', 'GROUP_BY', '4'], 6, /^a. b1 c1$/],
  [['hostname', 'GROUP_BY'], 10, /^_1 _1 a1 a1 a2 a2 b1 b1 c1 c1$/],
  [['rack', 'LIKE', 'rack-[1-3]'], 6, /^a1 a1 a2 a2 b1 b1$/],
  [['rack', 'LIKE', 'rack-2|10'], 2, /^b1 b1$/],
  [['rack', 'LIKE', 'RACK-1|rack-2'], 2, /^b1 b1$/],
  [['zone', 'LIKE', '.*'], 2, /^a1 a1$/],
  [['rack', 'UNLIKE', 'rack-[1-3]'], 4, /^_1 _1 c1 c1$/],
  [['rack', 'UNLIKE', '.*'], 2, /^_1 _1$/],
  [['rack', 'MAX_PER', '2'], 8, /^a1 a2 b1 b1 c1 c1$/],
  [['hostname', 'MAX_PER', '2'], 11, /^_1 _1 a1 a1 a2 a2 b1 b1 c1 c1$/],
];

for (const [constraint, instances, places] of cases)
  test(constraint.join(' '), () => assert.match(placesOf(instances, { constraints: [constraint] }), places));

test('a role reserves its nodes for the apps that accept it', () => {
  const nodes = {
    inner: {},
    outer: { taints: [{ key: 'role', value: 'slave_public', effect: 'no-schedule' as const }] },
  };
  assert.equal(placesOf(2, {}, nodes), 'inner inner');
  assert.equal(placesOf(2, { acceptedResourceRoles: ['slave_public'] }, nodes), 'outer outer');
  assert.equal(placesOf(2, { acceptedResourceRoles: ['*', 'slave_public'] }, nodes), 'inner outer');
  assert.equal(placesOf(1, { acceptedResourceRoles: ['slave_public'] }, { inner: {} }), 'inner');
});

/** Explanations and forecasts follow affinities, preferences and strategies, as the scheduler does. */
import assert from 'node:assert/strict';
import test from 'node:test';
import { seededRandom } from '../../../../support/fakes/seeded-random.ts';
import { explainService } from '../../../../../src/manager/planning/forecast/explain.ts';
import { forecastChange } from '../../../../../src/manager/planning/forecast/forecast.ts';
import type { Service } from '../../../../../src/model/objects.ts';
import type { Placement } from '../../../../../src/model/spec.ts';
import {
  makeNode,
  makeService,
  makeStore,
  makeTask,
  makeTaskSpec,
  NOW_MS,
} from '../../../../support/fixtures/planner.ts';

const withDb = (...services: Service[]) =>
  makeStore({
    nodes: [makeNode('a'), makeNode('b', { spec: { labels: { ssd: '' } } }), makeNode('c')],
    services: [makeService('db'), ...services],
    tasks: [makeTask('db1', { service: 'db', node: 'c', status: { state: 'running' } })],
  });
const web = (placement: Partial<Placement>): Service =>
  makeService('web', { spec: { task: makeTaskSpec({ placement }) } });

test('a node reports which affinity it does not meet, and how many preferences', () => {
  const service = web({
    affinities: [{ kind: 'anti-affinity', service: 'db', required: true }],
    preferredConstraints: ['node.labels.ssd exists'],
  });
  const { nodes } = explainService(withDb(service), service, NOW_MS);
  assert.deepEqual(
    nodes.map(({ hostname, rank, unmetWishes, refusals }) => [
      hostname,
      rank,
      unmetWishes,
      refusals.map(({ filter }) => filter).join(),
    ]),
    [
      ['host-b', 1, 0, ''],
      ['host-a', 2, 1, ''],
      ['host-c', null, 1, 'affinity'],
    ],
  );
});

test('a dry run puts tasks where their affinity and strategy want them', () => {
  for (const placement of [
    { affinities: [{ kind: 'affinity', service: 'db', required: true }] },
    { strategy: 'binpack' },
  ] as const) {
    const store = withDb();
    const outcome = forecastChange(store, [{ kind: 'create', table: 'service', object: web(placement) }], {
      nowMs: NOW_MS,
      random: seededRandom(1),
    });
    assert.ok(outcome.kind === 'forecast');
    const place = outcome.forecast.moves.find((move) => move.service === 'web')?.to;
    assert.equal(place, 'host-c', JSON.stringify(placement));
    assert.equal(store.byName('service', 'web'), undefined);
  }
});

test('a node reports the setting that it is too old for, and the engine runtime that it lacks', () => {
  const service = makeService('web', { spec: { task: { ...makeTaskSpec({}), engineRuntime: 'nvidia' } } });
  const [node] = explainService(withDb(service), service, NOW_MS).nodes;
  assert.deepEqual(
    node?.refusals.map(({ reason, help }) => `${reason}: ${help.split(',')[0]}`),
    [
      'has a swarmd that is too old for an engine runtime: upgrade swarmd there',
      'has no engine runtime nvidia: install it there',
    ],
  );
});

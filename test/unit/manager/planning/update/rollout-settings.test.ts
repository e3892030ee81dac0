/** The flags and rules of identity, update limits, budgets and restart backoff, and their survival in Docker's API. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  serviceSpecFromDocker,
  serviceSpecToDocker,
} from '../../../../../src/http/docker/convert/service-spec.ts';
import { defaultRestartPolicy, defaultUpdateConfig } from '../../../../../src/model/defaults.ts';
import type { ServiceSpec } from '../../../../../src/model/spec.ts';
import { validateServiceSpec } from '../../../../../src/model/validation/service.ts';
import { ordinalProblem } from '../../../../../src/model/workload/renumbering.ts';
import { TestCli } from '../../../../support/cli.ts';
import { makeService, makeTaskSpec } from '../../../../support/fixtures/planner.ts';

const settingsOf = ({ identity, disruptionBudget, update, rollback, task }: ServiceSpec): unknown[] => [
  identity,
  disruptionBudget,
  update.maxUnavailable,
  rollback.maxUnavailable,
  task.restart.backoff,
];

test('flags set, change and remove each setting, and an update through Docker keeps them', async () => {
  const cli = new TestCli();
  const run = async (line: string): Promise<number> => (await cli.run(...line.split(' '))).exitCode;
  const settings = (): unknown[] => settingsOf(cli.api.service('db').spec);
  await run(
    'service create -d --name db --identity parallel --disruption-budget min-available=50%,group=g --update-max-unavailable 2 --rollback-max-unavailable 50% --restart-backoff on app',
  );
  await run('service update -d --identity partition=2 --restart-backoff factor=1.5 db');
  const expected = [
    { start: 'parallel', partition: 2 },
    { minAvailable: '50%', group: 'g' },
    2,
    '50%',
    { factor: 1.5, maxDelayMs: 300_000 },
  ];
  assert.deepEqual(settings(), expected);
  const { spec } = cli.api.service('db');
  const sent = { ...spec, task: { ...spec.task, restart: { ...spec.task.restart, maxAttempts: 3 } } };
  assert.deepEqual(settingsOf(serviceSpecFromDocker(serviceSpecToDocker(sent), spec)), expected);
  for (const bad of [
    '--identity sorted',
    '--update-max-surge 1.5',
    '--disruption-budget 2',
    '--restart-backoff factor=x',
  ])
    assert.equal(await run(`service update -d ${bad} db`), 125, bad);
  await run(
    'service update -d --identity off --disruption-budget off --update-max-unavailable off --rollback-max-unavailable off --restart-backoff off db',
  );
  assert.deepEqual(settings(), Array(5).fill(undefined));
});

const identity = { start: 'ordered' } as const;
const backoff = { factor: 2, maxDelayMs: 1_000 };
const specOf = (spec: Partial<ServiceSpec>): ServiceSpec => makeService('db', { spec }).spec;

test('settings that contradict each other are refused', () => {
  const refusals: readonly (readonly [Partial<ServiceSpec>, RegExp])[] = [
    [{ update: { ...defaultUpdateConfig, maxSurge: '0%', maxUnavailable: 0 } }, /none could be replaced/],
    [
      { rollback: { ...defaultUpdateConfig, maxUnavailable: '101%' } },
      /rollback.maxUnavailable: must be at most/,
    ],
    [{ identity, update: { ...defaultUpdateConfig, maxSurge: 1 } }, /update.maxSurge: with stable identity/],
    [
      { identity, update: { ...defaultUpdateConfig, order: 'start-first' } },
      /update.order: with stable identity/,
    ],
    [{ identity, canary: { replicas: 1 } }, /use a partition/],
    [{ identity, mode: { kind: 'global' } }, /identity: only a replicated service/],
    [{ disruptionBudget: { minAvailable: 1, maxUnavailable: 1 } }, /needs either/],
    [{ task: makeTaskSpec({ restart: { ...defaultRestartPolicy, backoff } }) }, /below the restart delay/],
  ];
  for (const [spec, reason] of refusals) {
    const result = validateServiceSpec(specOf(spec));
    assert.match(result.ok ? '' : result.reason, reason);
  }
});

test('the first ordinal changes only at 0 replicas', () => {
  const after = specOf({ identity: { ...identity, firstOrdinal: 1 } });
  assert.match(ordinalProblem(specOf({ identity }), after) ?? '', /scale it to 0 first/);
  assert.equal(ordinalProblem(specOf({ identity, mode: { kind: 'replicated', replicas: 0 } }), after), null);
});

test("an exclusive replica gets another's volume only at 0 replicas", () => {
  const specWith = (source: string, replicas = 2) => {
    const spec = specOf({ identity: { start: 'parallel' }, mode: { kind: 'replicated', replicas } });
    const mounts = [{ type: 'volume', source, target: '/data', readOnly: false }];
    return { ...spec, task: { ...spec.task, container: { ...spec.task.container, mounts } } };
  };
  const [byOrdinal, bySlot] = ['data-{{.Task.Ordinal}}', 'data-{{.Task.Slot}}'];
  for (const [before, after] of [
    [byOrdinal, bySlot],
    [bySlot, byOrdinal],
  ]) {
    assert.match(ordinalProblem(specWith(before), specWith(after)), /volume data-1 to another replica/);
    assert.equal(ordinalProblem(specWith(before, 0), specWith(after)), null);
    assert.equal(ordinalProblem(specWith(before), specWith(before)), null);
    assert.equal(ordinalProblem(specWith(before, 1), specWith(after, 1)), null);
  }
});

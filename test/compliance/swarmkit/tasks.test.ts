/** Whether a task must change with its service, and what restarts it, against recorded answers of the reference. */
import assert from 'node:assert/strict';
import test from 'node:test';
import { dirtyCheck } from '../../../src/manager/planning/update/dirty.ts';
import { defaultRestartPolicy, defaultTaskSpec } from '../../../src/model/defaults.ts';
import type { RestartPolicy, TaskSpec } from '../../../src/model/spec.ts';
import { parseServiceSpec } from '../../../src/model/validation/service.ts';
import { makeNode, makeService, makeStore, makeTask } from '../../support/fixtures/planner.ts';
import { readVectors } from '../../support/shared-data.ts';

interface GoDuration {
  readonly seconds?: number;
  readonly nanos?: number;
}
interface GoRestart {
  readonly condition?: number;
  readonly delay?: GoDuration;
  readonly max_attempts?: number;
  readonly window?: GoDuration;
}
interface GoTaskSpec {
  readonly Runtime?: {
    readonly container?: {
      readonly image?: string;
      readonly stop_grace_period?: GoDuration;
      readonly pull_options?: object;
    };
  } | null;
  readonly restart?: GoRestart;
  readonly log_driver?: { readonly name: string };
  readonly placement?: { readonly constraints?: string[] };
  readonly force_update?: number;
}
interface DirtyCase {
  readonly in: {
    readonly node?: { readonly id: string } | null;
    readonly service: {
      readonly spec: { readonly task: GoTaskSpec };
      readonly spec_version?: { index?: number };
    };
    readonly task: {
      readonly spec: GoTaskSpec;
      readonly node_id?: string;
      readonly spec_version?: { index?: number };
    };
  };
  readonly out: boolean;
}

const conditions: readonly RestartPolicy['condition'][] = ['none', 'on-failure', 'any'];
const milliseconds = ({ seconds = 0, nanos = 0 }: GoDuration = {}): number => seconds * 1_000 + nanos / 1e6;

function restartOf(go: GoRestart | undefined): RestartPolicy {
  if (go === undefined) return defaultRestartPolicy;
  return {
    condition: conditions[go.condition ?? 0] ?? 'any',
    delayMs: milliseconds(go.delay),
    maxAttempts: go.max_attempts ?? 0,
    windowMs: milliseconds(go.window),
  };
}

function taskSpecOf(go: GoTaskSpec): TaskSpec {
  const { image = '', stop_grace_period: grace } = go.Runtime?.container ?? {};
  return {
    ...defaultTaskSpec,
    container: { ...defaultTaskSpec.container, image, stopGraceMs: milliseconds(grace) },
    restart: restartOf(go.restart),
    placement: { ...defaultTaskSpec.placement, constraints: go.placement?.constraints ?? [] },
    ...(go.log_driver === undefined ? {} : { logDriver: { name: go.log_driver.name, options: {} } }),
    forceUpdate: go.force_update ?? 0,
  };
}

/** Where ours cannot be asked the same, with the reason. */
function exceptionOf({ service }: DirtyCase['in']): string | null {
  const { task } = service.spec;
  if (task.Runtime?.container?.pull_options !== undefined)
    return 'registry credentials are no part of a spec here: they change no task';
  const constraints = task.placement?.constraints ?? [];
  if (constraints.some((text) => !/[=!]=/.test(text)))
    return 'constraints that cannot be read are refused when the spec is written; the reference ignores them';
  return null;
}

const dirty = readVectors<DirtyCase>('swarmkit-is-task-dirty');

test('whether a task must change', { skip: dirty === null ? 'vectors are not here' : false }, () => {
  let compared = 0;
  for (const { in: input, out } of dirty ?? []) {
    if (exceptionOf(input) !== null) continue;
    compared++;
    const service = makeService('svc', {
      specVersion: 2,
      spec: { task: taskSpecOf(input.service.spec.task) },
    });
    const task = makeTask('t', {
      specVersion: 1,
      spec: taskSpecOf(input.task.spec),
      node: input.node?.id ?? '',
    });
    const store = makeStore({ nodes: [makeNode(input.node?.id ?? 'other')], services: [service] });
    assert.equal(dirtyCheck(store, service)(task), out, JSON.stringify(input));
  }
  assert.ok(compared >= 25, `${compared} compared`);
});

const restarts = readVectors<{ in: { task: { spec: GoTaskSpec } }; out: number }>(
  'swarmkit-restart-condition',
);

test('what restarts a task', { skip: restarts === null ? 'vectors are not here' : false }, () => {
  for (const { in: input, out } of restarts ?? []) {
    const { restart } = input.task.spec;
    const given = restart === undefined ? {} : { restart: restartOf(restart) };
    const spec = parseServiceSpec({ name: 'web', task: { container: { image: 'x' }, ...given } });
    assert.ok(spec.ok);
    assert.equal(spec.value.task.restart.condition, conditions[out]);
  }
});

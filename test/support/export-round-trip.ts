import assert from 'node:assert/strict';
import { toDefinition } from '../../src/stacks/compose/definition.ts';
import { exportStack } from '../../src/stacks/compose/export/export-stack.ts';
import type { StackPlan } from '../../src/stacks/compose/load-stack.ts';
import { containersOf } from '../../src/model/pod.ts';
import { load } from './fixtures/stack-files.ts';

/** Asserts that the export of a plan has no warnings and loads as the same objects. Returns its text. */
export function assertRoundTrip(plan: StackPlan): string {
  const { text, warnings } = exportStack(toDefinition(plan));
  assert.deepEqual(warnings, [], text);
  const again = load(text, { stack: null });
  const used = new Set(
    plan.services
      .flatMap(({ task }) => containersOf(task))
      .flatMap(({ configs }) => configs.map(({ name }) => name)),
  );
  const byName = (specs: readonly { name: string }[]) => new Map(specs.map((spec) => [spec.name, spec]));
  assert.deepEqual(again.services, plan.services);
  assert.deepEqual(byName(again.networks), byName(plan.networks));
  assert.deepEqual(byName(again.configs), byName(plan.configs.filter(({ name }) => used.has(name))));
  assert.deepEqual(again.secrets, []);
  return text;
}

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { refuse } from '../../../src/base/result.ts';
import { delayInPlaceMs } from '../../../src/model/workload/in-place.ts';
import { loadStack } from '../../../src/stacks/compose/load-stack.ts';

for (const [policy, expectedMs] of [
  ['delay: 4s', 4_000],
  ['delay: 5s', 5_000],
  ['max_attempts: 3', 100],
] as const)
  test(`a project with "${policy}" restarts first after ${expectedMs} ms`, () => {
    const text = `services: {web: {image: web, deploy: {restart_policy: {${policy}}}}}`;
    const { services } = loadStack({
      sources: [{ file: 'compose.yaml', text }],
      stack: 'shop',
      isProject: true,
      environment: () => undefined,
      readFile: () => refuse('no files'),
      directory: '/shop',
      home: undefined,
    });
    assert.equal(delayInPlaceMs(services[0].task.restart, 1, 0, 0), expectedMs);
  });

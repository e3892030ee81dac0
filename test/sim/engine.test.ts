/** The simulated engine reports each start once, whatever happens to its callers. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { aTask } from '../support/fixtures/builders.ts';
import { plainSetup } from '../support/fixtures/worker.ts';
import { Dice } from './draws.ts';
import { Engine } from './world/runtime.ts';
import { Process, VirtualTime } from './world/virtual-time.ts';

test('two hung calls that resume together start a task once', async () => {
  const time = new VirtualTime();
  const started: string[] = [];
  const engine = new Engine(time, new Dice(1), (id) => started.push(id));
  const { signal } = new AbortController();
  const task = aTask('one', 'web', 'ready');
  await engine.fake.create(task, plainSetup, signal);
  engine.fake.hang('start');
  const calls = [1, 2].map(() => engine.runtime(new Process('w1')).start(task.id, signal));
  while (time.pending > 0) await time.step();
  assert.deepEqual(started, []);
  engine.heal();
  const ended = Promise.all(calls);
  await new Promise((resolve) => setImmediate(resolve));
  while (time.pending > 0) await time.step();
  await ended;
  assert.deepEqual(started, [task.id]);
});

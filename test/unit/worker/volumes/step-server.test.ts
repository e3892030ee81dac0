/** The order, epochs and validation of volume steps. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as turn } from 'node:timers/promises';
import { systemClock } from '../../../../src/base/clock.ts';
import type { StepHandlers, StepRequest, VolumeRef } from '../../../../src/model/volumes/steps.ts';
import type { RpcContext, RpcStream } from '../../../../src/rpc/types.ts';
import { NEVER } from '../../../../src/worker/volumes/disk.ts';
import { serialized, type StepRunner, stepStream } from '../../../../src/worker/volumes/step-server.ts';

const ref = (name: string, epoch = 1): VolumeRef => ({
  id: name,
  name,
  epoch,
  runtime: 'docker',
  labels: {},
});
const setAside = (volume: VolumeRef): StepRequest => ({ step: 'setAside', params: { volume } });

function runner(handlers: Partial<StepHandlers>): StepRunner {
  const epochs = new Map<string, number>();
  return serialized(handlers as StepHandlers, {
    epochOf: (id) => epochs.get(id) ?? 0,
    async raise(volumes) {
      for (const { id, epoch } of volumes) epochs.set(id, epoch);
    },
  });
}

test('a step waits for an aborted one on its volume, and is refused if that raised the epoch', async () => {
  const activation = Promise.withResolvers<{ keptAs: string[] }>();
  const run = runner({ activate: () => activation.promise, setAside: async () => ({ keptAs: ['kept'] }) });
  const abort = new AbortController();
  const items = [{ volume: ref('a', 2), snapshot: 's' }];
  const first = run({ step: 'activate', params: { items } }, abort.signal, () => {});
  abort.abort();
  const late = run(setAside(ref('a')), NEVER, () => {});
  assert.deepEqual(await run(setAside(ref('b')), NEVER, () => {}), { keptAs: ['kept'] });
  await turn();
  activation.resolve({ keptAs: [] });
  await Promise.all([first, assert.rejects(late, { code: 'FAILED_PRECONDITION', details: { epoch: 2 } })]);
});

test('only valid requests of managers are served', async () => {
  const sent: unknown[] = [];
  const stream = { write: async (message: unknown) => void sent.push(message) } as unknown as RpcStream;
  const serve = stepStream(runner({ setAside: async () => ({ keptAs: [] }) }), systemClock());
  const ask = (request: unknown, role = 'manager'): Promise<void> =>
    serve(request, stream, { signal: NEVER, connection: { peer: { role } } } as RpcContext);
  await assert.rejects(ask(setAside(ref('a')), 'worker'), { code: 'PERMISSION_DENIED' });
  for (const bad of [null, { step: 'toString', params: {} }, setAside(ref('../a')), setAside(ref('a', -1))])
    await assert.rejects(ask(bad), { code: 'INVALID_ARGUMENT' });
  await ask(setAside(ref('a')));
  assert.deepEqual(sent, [{ result: { keptAs: [] } }]);
});

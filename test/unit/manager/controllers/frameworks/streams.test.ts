/** Which ends of a stream count as its framework leaving. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { type ErrorCode, SwarmdError } from '../../../../../src/base/errors.ts';
import { FrameworkStreams } from '../../../../../src/manager/controllers/frameworks/streams.ts';
import type { LeaderForwarder } from '../../../../../src/manager/calls/forwarding/leader-forwarder.ts';
import { LOCAL_ADMIN } from '../../../../../src/model/access/caller.ts';
import { bedOf, type FrameworkBed } from '../../../../support/frameworks.ts';

/** Subscribes without a failover timeout and calls `end`. Returns whether the framework outlives its stream. */
async function survives(
  bed: FrameworkBed,
  code: ErrorCode,
  end: (request: AbortController, streams: FrameworkStreams) => void,
): Promise<boolean> {
  const calls = { atLeader: (_signal: AbortSignal, { local }: { local(): unknown }) => local() };
  const streams = new FrameworkStreams({
    calls: calls as unknown as LeaderForwarder,
    ownNode: 'n1',
    leader: () => 'self',
    contextOf: (caller) => Promise.resolve({ ...bed.context, caller }),
  });
  const request = new AbortController();
  const events = streams.subscribe({ name: 'f' }, request.signal, LOCAL_ADMIN);
  const ended = assert.rejects(Array.fromAsync(events), { code });
  await bed.settle();
  assert.equal(bed.store.count('framework'), 1);
  end(request, streams);
  await ended;
  await bed.settle();
  return bed.store.count('framework') === 1;
}

it('a framework outlives a manager that stops and then closes its connection', async (t) => {
  const isKept = await survives(bedOf(t), 'UNAVAILABLE', (request, streams) => {
    streams.stop();
    request.abort(new SwarmdError('CANCELLED', 'the client went away'));
  });
  assert.ok(isKept);
});

for (const [code, isKept] of [
  ['CANCELLED', false],
  ['UNAVAILABLE', true],
  ['NO_LEADER', true],
  ['UNAUTHENTICATED', true],
] as const)
  it(`a framework whose request ends with ${code} is ${isKept ? 'kept' : 'removed'}`, async (t) => {
    const end = (request: AbortController): void => request.abort(new SwarmdError(code, 'ended'));
    assert.equal(await survives(bedOf(t), code, end), isKept);
  });

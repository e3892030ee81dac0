import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { ManualClock } from '../../../support/fakes/manual-clock.ts';
import { routerLimits } from '../../../../src/ingress/http/limits.ts';
import { LeastRequest } from '../../../../src/ingress/http/tasks/least-request.ts';
import type { Target } from '../../../../src/ingress/http/tasks/target.ts';
import { Upstream } from '../../../../src/ingress/http/tasks/upstream.ts';
import { Upstreams } from '../../../../src/ingress/http/tasks/upstreams.ts';
import type { AssignedNetwork, EndpointRecord } from '../../../../src/model/session/messages.ts';
import { routingOf } from '../../../support/router/rig.ts';

/** Tasks whose names start with `c` are canaries. */
function set(upstream: Upstream, names: readonly string[], weight?: number): Upstream {
  upstream.set(
    names.map((taskId) => ({ taskId, host: '127.0.0.1', port: 1, isCanary: taskId.startsWith('c') })),
    weight,
  );
  return upstream;
}

function upstreamOf(names: readonly string[], weight?: number): Upstream {
  return set(new Upstream('shop', routerLimits, new ManualClock()), names, weight);
}

function shares(upstream: Upstream, token = ''): Record<string, number> {
  const counts: Record<string, number> = {};
  for (let i = 0; i < 300; i++) {
    const name = upstream.choose(0, token, null)?.taskId ?? 'none';
    counts[name] = (counts[name] ?? 0) + 1;
  }
  return counts;
}

describe('the choice of a task', () => {
  test('idle tasks take turns, and a busy or ejected one is passed over', () => {
    const upstream = upstreamOf(['a', 'b', 'd']);
    assert.deepEqual(shares(upstream), { a: 100, b: 100, d: 100 });
    const busy = upstream.choose(0, '', null) as Target;
    busy.load = 1;
    const ejected = upstream.choose(0, '', null) as Target;
    ejected.ejectedUntilMs = 1;
    const [last = '', ...others] = Object.keys(shares(upstream));
    assert.deepEqual([[busy.taskId, ejected.taskId, last].toSorted(), others], [['a', 'b', 'd'], []]);
  });

  test('among a thousand tasks it compares two, and still finds the only one that is not ejected', () => {
    let reads = 0;
    const group = new LeastRequest<{ load: number; ejectedUntilMs: number }>();
    group.members = Array.from({ length: 1_000 }, (_, index) => ({
      load: 0,
      get ejectedUntilMs() {
        reads++;
        return index === 7 ? 0 : 10;
      },
    }));
    group.choose(10, null);
    assert.equal(reads, 2);
    assert.equal(group.choose(5, null), group.members[7]);
  });

  test('canaries get exactly their weight, and the other group steps in unless that is 0', () => {
    assert.deepEqual(shares(upstreamOf(['a', 'b', 'c'], 10)), { a: 135, b: 135, c: 30 });
    assert.deepEqual(shares(upstreamOf(['a', 'b', 'c'])), { a: 100, b: 100, c: 100 });
    assert.deepEqual(shares(upstreamOf(['a', 'c'], 100)), { c: 300 });
    assert.deepEqual(shares(upstreamOf(['a'], 100)), { a: 300 });
    assert.deepEqual(shares(upstreamOf(['c'], 1)), { c: 300 });
    assert.deepEqual(shares(upstreamOf(['c'], 0)), { none: 300 });
  });

  test('a sticky client stays in its group, but leaves a canary of weight 0', () => {
    const upstream = upstreamOf(['a', 'c'], 100);
    const { token } = upstream.choose(0, '', null) as Target;
    assert.deepEqual(shares(set(upstream, ['a', 'c'], 1), token), { c: 300 });
    assert.deepEqual(shares(set(upstream, ['a', 'c'], 0), token), { a: 300 });
  });

  test('a task is reached at its mapped port, or on the ingress network if this node can', () => {
    const routing = routingOf({ tasks: [30_000] });
    const [base] = routing.endpoints.values();
    const networks = new Map([['in', { id: 'in', ingress: true } as AssignedNetwork]]);
    const addressOf = (overlay: boolean, change: object): string => {
      const upstreams = new Upstreams({ nodeId: 'node', overlay }, routerLimits, new ManualClock());
      upstreams.update({
        ...routing,
        networks,
        endpoints: new Map([['t', { ...base, ...change } as EndpointRecord]]),
      });
      const address = upstreams.get('shop', 80)?.choose(0, '', null)?.address;
      return address === undefined ? 'none' : `${address.host}:${address.port}`;
    };
    const remote = { nodeId: 'other', nodeAddress: '192.0.2.2' };
    const attached = { ports: [], networks: [{ networkId: 'in', address: '10.0.0.5/24' }] };
    assert.equal(addressOf(true, { nodeAddress: '192.0.2.1' }), '127.0.0.1:30000');
    assert.equal(addressOf(false, remote), '192.0.2.2:30000');
    assert.equal(addressOf(true, { ...remote, ...attached }), '10.0.0.5:80');
    assert.equal(addressOf(false, { ...remote, ...attached }), 'none');
  });
});

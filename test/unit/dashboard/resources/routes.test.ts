import assert from 'node:assert/strict';
import { test } from 'node:test';
import { certificatesOf, routeHealth, siteOf } from '../../../../src/problems/route-health.ts';
import type { RouteCertificateView, RouteView } from '../../../../src/model/routes/api.ts';

const DAY_MS = 86_400_000;
const route = (over: Partial<RouteView>): RouteView =>
  ({ host: 'a.test', tasks: { ready: 2, desired: 2 }, nodeProblems: [], ...over }) as RouteView;

test("a route's state is its worst problem", () => {
  const stateOf = (over: Partial<RouteView>): string => routeHealth(route(over), 0).state;
  assert.equal(stateOf({ tasks: { ready: 3, desired: 2 } }), 'serving');
  assert.equal(stateOf({ tasks: { ready: 1, desired: 2 } }), 'degraded');
  assert.equal(stateOf({ tasks: { ready: 0, desired: 2 } }), 'no ready task');
  assert.equal(stateOf({ tasks: { ready: 0, desired: 0 } }), 'scaled to 0');
  assert.equal(stateOf({ tasks: { ready: 0, desired: 2 }, maintenance: {} }), 'maintenance');
  assert.equal(
    stateOf({ maintenance: {}, tls: { source: 'acme', error: 'no DNS' } }),
    'certificate not issued',
  );
});

test('each host has one certificate, the worst first, and a stand-in does not count as issued', () => {
  const hosts: Record<string, RouteCertificateView> = {
    later: { source: 'cluster', expiresAt: 80 * DAY_MS },
    sooner: { source: 'acme', expiresAt: 4 * DAY_MS },
    pending: { source: 'acme', issuedBy: 'cluster', expiresAt: 90 * DAY_MS },
    own: { source: 'secret', expiresAt: 5 * DAY_MS },
    stale: { source: 'acme', expiresAt: 20 * DAY_MS, error: 'refused' },
    expired: { source: 'secret', expiresAt: 1 },
    failed: { source: 'acme', issuedBy: 'cluster', expiresAt: 90 * DAY_MS, error: 'refused' },
  };
  const routes = Object.entries(hosts).map(([host, tls]) => route({ host, tls }));
  assert.deepEqual(
    certificatesOf([route({ host: 'own' }), ...routes, ...routes], DAY_MS).map(
      ({ host, state }) => `${host}: ${state}`,
    ),
    [
      'failed: not issued',
      'expired: expired',
      'own: expires soon',
      'stale: not renewed',
      'pending: pending',
      'sooner: valid',
      'later: valid',
    ],
  );
});

test('only a concrete http or https address becomes a link', () => {
  assert.equal(siteOf({ host: 'a.test', url: 'https://a.test:8443/api' }), 'https://a.test:8443/api');
  assert.equal(siteOf({ host: '*.a.test', url: 'https://*.a.test/' }), null);
  assert.equal(siteOf({ host: 'a.test', url: 'javascript://a.test/' }), null);
});

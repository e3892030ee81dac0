/** The router's counters, and the metrics made of them. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { ManualClock } from '../../../support/fakes/manual-clock.ts';
import { MEASURED_ROUTES_MAX, trafficMetrics } from '../../../../src/data-plane/metrics.ts';
import { Traffic } from '../../../../src/ingress/traffic/traffic.ts';
import { metricsText } from '../../../../src/model/metrics-text.ts';
import type { RoutedService } from '../../../../src/model/routes/records.ts';
import { latencyQuantileMs } from '../../../../src/model/routes/traffic.ts';

function aRouted(paths: readonly string[], over: Partial<RoutedService> = {}): RoutedService {
  const routes = paths.map((path) => ({ scheme: 'http', host: 'a.test', path, targetPort: 80 }));
  return { id: 'web', name: 'web', stack: '', routes, ...over };
}

function setUp(first = aRouted(['/'])) {
  const clock = new ManualClock();
  const calls = { wanted: 0 };
  const traffic = new Traffic({ clock, onWanted: () => calls.wanted++ });
  const serve = (record: RoutedService) => {
    traffic.update({ routedServices: new Map([[record.id, record]]) });
    return traffic.meterOf(record.routes[0]);
  };
  const read = () => traffic.services(['web', 'unknown'])[0];
  const metrics = () =>
    metricsText(trafficMetrics({ services: [], routes: traffic.routes(), droppedLines: 0 }));
  return { clock, calls, traffic, serve, read, metrics, meter: serve(first) };
}

it('integrates open requests over time, and is idle only from the end of the last', () => {
  const { clock, meter, read } = setUp();
  const demand = () => [read().requests, read().busyMs, read().idleMs];
  for (const ms of [100, 50]) {
    meter.begin();
    meter.admit();
    clock.advance(ms);
  }
  meter.end(200, 150, true);
  clock.advance(1_000);
  assert.deepEqual(demand(), [2, 1_200, 0]);
  meter.end(101, 1_050, true);
  clock.advance(70);
  assert.deepEqual(demand(), [2, 1_200, 70]);
});

it("counts the router's own refusal for the route, but not as demand", () => {
  const { clock, meter, read, traffic } = setUp();
  clock.advance(500);
  meter.begin();
  meter.end(401, 1, false);
  assert.deepEqual([read().requests, read().idleMs], [0, 500]);
  assert.deepEqual(traffic.routes()[0].statuses, [0, 0, 0, 1, 0]);
});

it('keeps the responses of canaries apart, with latencies within a fifth', () => {
  for (const ms of [0.3, 1, 7, 130, 20_000]) {
    const { meter, read } = setUp();
    meter.responded(true, 502, ms);
    meter.responded(false, 404, 1e9);
    const { stable, canary } = read();
    assert.deepEqual([stable.requests, stable.errors, canary.requests, canary.errors], [1, 0, 1, 1]);
    assert.ok(Math.abs(latencyQuantileMs(canary, 0.95) / ms - 1) < 0.2, `${ms} ms`);
    assert.equal(latencyQuantileMs(stable, 0.5), 65_536);
  }
});

it('keeps counters through a change of the record, and drops them with the route or service', () => {
  const { meter, serve, read, traffic } = setUp();
  const { epoch } = read();
  meter.begin();
  assert.equal(serve(aRouted(['/', '/b'])), meter);
  serve(aRouted(['/b']));
  assert.deepEqual([traffic.routes(), read().epoch], [[], epoch]);
  traffic.update({});
  assert.equal(read(), undefined);
  serve(aRouted(['/']));
  assert.notEqual(read().epoch, epoch);
});

it('wants a service that wakes once for many held requests, and for one that gives up at once', () => {
  const { meter, serve, calls, traffic } = setUp();
  meter.wait();
  assert.deepEqual([calls.wanted, traffic.takeWanted()], [0, []]);
  serve(aRouted(['/'], { wakes: true }));
  meter.wait();
  assert.deepEqual([calls.wanted, traffic.takeWanted()], [1, ['web']]);
  meter.endWait();
  meter.endWait();
  assert.deepEqual(traffic.takeWanted(), []);
  meter.wait();
  meter.endWait();
  assert.deepEqual([calls.wanted, traffic.takeWanted(), traffic.takeWanted()], [2, ['web'], []]);
});

it('exports a route with escaped labels, and unknown hosts under one', () => {
  const { meter, traffic, metrics } = setUp(aRouted(['/"x']));
  assert.equal(metrics(), '');
  for (const [one, status, ms] of [
    [meter, 200, 5],
    [meter, 503, 20_000],
    [traffic.unrouted, 404, 0],
  ]) {
    one.begin();
    one.end(status, ms, false);
  }
  const labels = String.raw`service="web",route="a.test/\"x"`;
  const lines = metrics().split('\n');
  for (const line of [
    `swarmd_http_requests_total{${labels},status="5xx"} 1`,
    'swarmd_http_requests_total{service="",route="none",status="4xx"} 1',
    `swarmd_http_request_duration_seconds_bucket{${labels},le="0.005"} 1`,
    `swarmd_http_request_duration_seconds_bucket{${labels},le="10"} 1`,
    `swarmd_http_request_duration_seconds_bucket{${labels},le="+Inf"} 2`,
    `swarmd_http_request_duration_seconds_sum{${labels}} 20.005`,
    `swarmd_http_requests_in_flight{${labels}} 0`,
  ])
    assert.ok(lines.includes(line), line);
});

it('counts the routes beyond the limit of the metrics', () => {
  const record = aRouted(Array.from({ length: MEASURED_ROUTES_MAX + 2 }, (_, i) => `/${i}`));
  const { traffic, metrics } = setUp(record);
  for (const route of record.routes) traffic.meterOf(route).begin();
  assert.match(metrics(), /^swarmd_metrics_routes_left_out 2$/m);
});

import assert from 'node:assert/strict';
import { ManualClock } from '../../../support/fakes/manual-clock.ts';
import { silentLogger } from '../../../../src/base/log.ts';
import { Peer } from '../../../../src/ingress/routing/peer.ts';
import { RouteTable, type RouteTableDependencies } from '../../../../src/ingress/routing/table.ts';
import type { Decision, Forward, RequestHead } from '../../../../src/ingress/routing/types.ts';
import type { ServiceId } from '../../../../src/model/ids.ts';
import {
  ROUTER_ID,
  type RouteRecord,
  type RoutedService,
  type RouterRecord,
} from '../../../../src/model/routes/records.ts';

/** `http://a.test/api` with options. */
export function route(url: string, options: Partial<RouteRecord> = {}): RouteRecord {
  const [, scheme, host = '', path] = /^(https?):\/\/([^/]+)(.*)$/.exec(url) ?? assert.fail(url);
  const base = { host, path: path || '/', targetPort: 80 };
  if (scheme === 'http') return { ...base, scheme, ...options };
  return { ...base, scheme: 'https', certificateId: host, ...options };
}

export function service(name: string, ...routes: RouteRecord[]): RoutedService {
  return { id: name as ServiceId, name, stack: '', routes };
}

export function routing(
  services: readonly RoutedService[],
  router: Partial<RouterRecord> = {},
): Parameters<RouteTable['update']>[0] {
  return {
    router: new Map([[ROUTER_ID, { httpPort: 80, httpsPort: 443, trustedProxies: [], ...router }]]),
    routedServices: new Map(services.map((record) => [record.id, record])),
  };
}

export function tableOf(
  routes: readonly RouteRecord[],
  router: Partial<RouterRecord> = {},
  dependencies: Partial<RouteTableDependencies> = {},
): RouteTable {
  const table = new RouteTable({ clock: new ManualClock(), logger: silentLogger, ...dependencies });
  table.update(routing([service('web', ...routes)], router));
  return table;
}

export interface RequestOptions {
  readonly method?: string;
  /** Null: no Host header. */
  readonly host?: string | null;
  readonly authority?: string;
  /** `Name: value` */
  readonly headers?: readonly string[];
  readonly from?: string;
  /** The server name; false for TLS without one. */
  readonly tls?: string | false;
}

export function head(target: string, options: RequestOptions = {}): RequestHead {
  const { method = 'GET', host = 'a.test', authority, headers = [], from = '192.0.2.1', tls } = options;
  const pairs = headers.flatMap((line) => [
    line.slice(0, line.indexOf(': ')),
    line.slice(line.indexOf(': ') + 2),
  ]);
  const peer = new Peer(from, tls !== undefined, tls);
  return { method, target, authority, headers: host === null ? pairs : ['Host', host, ...pairs], peer };
}

/** A decision that needs no promise. */
export function decided(table: RouteTable, target: string, options?: RequestOptions): Decision {
  const decision = table.decide(head(target, options));
  assert.ok(!(decision instanceof Promise));
  return decision;
}

export function forwarded(table: RouteTable, target: string, options?: RequestOptions): Forward {
  const decision = decided(table, target, options);
  assert.equal(decision.kind, 'forward');
  return decision;
}

/** The status of an answer, or the key of the route to which the request goes. */
export function summary(decision: Decision): number | string {
  return decision.kind === 'answer' ? decision.status : decision.route.key;
}

export function outcome(table: RouteTable, target: string, options?: RequestOptions): number | string {
  return summary(decided(table, target, options));
}

/** By lower-case name. No name may repeat. */
export function headersOf({ headers }: Decision): Record<string, string> {
  const result: Record<string, string> = {};
  for (let index = 0; index < headers.length; index += 2) {
    const name = (headers[index] as string).toLowerCase();
    assert.equal(result[name], undefined, name);
    result[name] = headers[index + 1] as string;
  }
  return result;
}

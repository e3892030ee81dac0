/** A route with its guards, compiled when the table changes. */
import { deepEqual } from '../../base/deep-equal.ts';
import type { RouteRecord, RoutedService } from '../../model/routes/records.ts';
import { routeKey } from '../../model/routes/route.ts';
import { AddressSet } from './addresses.ts';
import { maintenancePage } from './pages.ts';
import { RateLimiter } from './rate-limiter.ts';
import type { Page, Route } from './types.ts';

export interface GuardedRoute extends Route {
  /** Whether it refuses any request that a route without options would forward. */
  readonly isGuarded: boolean;
  readonly allowed: AddressSet | undefined;
  readonly limiter: RateLimiter | undefined;
  readonly maintenance: Page | undefined;
}

/** Guards that are as in `before` keep what they remember. */
export function compileRoute(
  service: RoutedService,
  record: RouteRecord,
  before: GuardedRoute | undefined,
): GuardedRoute {
  const { allow, rateLimit, basicAuth, maintenance, bodyBytesMax } = record;
  const limiter = deepEqual(before?.record.rateLimit, rateLimit) ? before?.limiter : undefined;
  return {
    key: routeKey(record),
    record,
    service,
    isGuarded: (allow ?? rateLimit ?? basicAuth ?? maintenance ?? bodyBytesMax) !== undefined,
    allowed: allow && new AddressSet(allow),
    limiter: rateLimit && (limiter ?? new RateLimiter(rateLimit)),
    maintenance: maintenance && maintenancePage(maintenance.page),
  };
}

/** The route of the dashboard's host, which leads to the managers instead of a service (ADR 162). */
import type { ServiceId } from '../ids.ts';
import type { RouteConfig } from './route.ts';
import { type RouterConfig, routerDefaults } from './settings.ts';

/** Its id and its name among the routed services. No service can have either. */
export const DASHBOARD_ID = '(dashboard)' as ServiceId;

export function dashboardRoute({ dashboard }: RouterConfig = {}): RouteConfig | undefined {
  // Each manager's own port replaces the target port. The route is sticky because managers have different
  // scripts during an upgrade.
  return (
    dashboard && { scheme: 'https', path: '/', targetPort: 443, sticky: true, holdMs: 10_000, ...dashboard }
  );
}

/** The first is the one to show. A load balancer may map the default port to the router's. */
export function dashboardOrigins({
  dashboard,
  httpsPort = routerDefaults.httpsPort,
}: RouterConfig): string[] {
  if (dashboard === undefined) return [];
  const origin = `https://${dashboard.host}`;
  return httpsPort === routerDefaults.httpsPort ? [origin] : [`${origin}:${httpsPort}`, origin];
}

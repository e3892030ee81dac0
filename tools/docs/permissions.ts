/** The table of permissions, for docs/operating/access/roles.md. */
import { routeOperations } from '../../src/http/access/operations.ts';
import { API_PREFIX } from '../../src/http/wire.ts';
import { roles } from '../../src/model/access/caller.ts';
import { contracts } from '../../src/model/access/permissions.ts';
import { code, table } from './markdown.ts';

export function permissionTable(): string {
  const routes = Object.entries(routeOperations).filter(
    ([route]) => !route.startsWith(`POST ${API_PREFIX}/`),
  );
  const rows = Object.entries(contracts)
    .toSorted(
      ([a, { role: first }], [b, { role: second }]) =>
        roles.indexOf(first) - roles.indexOf(second) || (a < b ? -1 : 1),
    )
    .map(([name, { role: least, effect, reach }]) => [
      code(name),
      { any: least, 'all stacks': `${least}, all stacks`, anonymous: 'none' }[reach ?? 'any'],
      effect,
      routes.flatMap(([route, operation]) => (operation === name ? [code(route)] : [])).join(', '),
    ]);
  return table(['Operation', 'Least role', 'Effect', 'Other routes'], rows);
}

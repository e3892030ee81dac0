/** Checks the contents of the secrets and configs that routes use, so that no router gets one that it cannot read. */
import { Buffer } from 'node:buffer';
import { deepEqual } from '../../base/deep-equal.ts';
import type { Service } from '../../model/objects.ts';
import { filesOfRoute, type RouteFileUse } from '../../model/routes/files.ts';
import { parseHtpasswd } from '../../model/routes/htpasswd.ts';
import { MAINTENANCE_PAGE_BYTES_MAX, ROUTE_FILES_BYTES_MAX } from '../../model/routes/limits.ts';
import { ownCertificate } from '../state/certificates/own.ts';
import { routesOf } from '../state/route-index.ts';
import type { WrittenRoute } from './proposed-routes.ts';
import type { ProposedState } from './proposed-state.ts';

export class RouteFiles {
  readonly #state: ProposedState;
  /** By use and id: many routes may have the same file. */
  readonly #problems = new Map<string, string | null>();

  constructor(state: ProposedState) {
    this.#state = state;
  }

  problemsOf(service: Service, written: readonly WrittenRoute[]): string[] {
    if (written.length === 0) return [];
    const problems = written.flatMap((one) => this.#ofRoute(one));
    return problems.length > 0 ? problems : this.#sizeProblems(service);
  }

  #ofRoute({ route, at, former }: WrittenRoute): string[] {
    const problems = filesOfRoute(route).flatMap((use) => {
      const problem = this.#problems.getOrInsertComputed(`${use.field}/${use.id}`, () => this.#ofFile(use));
      return problem === null ? [] : [`${at}.${use.field}: ${use.kind} ${use.name} ${problem}`];
    });
    const { certificate, host } = route;
    if (problems.length > 0 || certificate?.kind !== 'secret' || deepEqual(certificate, former?.certificate))
      return problems;
    const own = ownCertificate(this.#state, certificate, host);
    return own.ok ? [] : [`${at}.certificate: ${own.reason}`];
  }

  #ofFile(use: RouteFileUse): string | null {
    const spec = this.#state.get(use.kind, use.id)?.spec;
    if (spec === undefined) return 'was removed; update the service with one that exists';
    if (spec.templating !== undefined) return 'is a template, which only a task can expand';
    if (use.field === 'maintenance.page' && this.#bytesOf(use) > MAINTENANCE_PAGE_BYTES_MAX)
      return `has ${this.#bytesOf(use)} bytes, over the limit of ${MAINTENANCE_PAGE_BYTES_MAX} for a maintenance page`;
    if (use.field !== 'basicAuth') return null;
    const users = parseHtpasswd(Buffer.from(spec.data, 'base64').toString());
    return users.ok ? null : `is not a valid password file: ${users.reason}`;
  }

  #sizeProblems(service: Service): string[] {
    const bytes = routesOf(service)
      .flatMap(filesOfRoute)
      .filter(({ field }) => field === 'basicAuth' || field === 'maintenance.page')
      .reduce((sum, use) => sum + this.#bytesOf(use), 0);
    return bytes <= ROUTE_FILES_BYTES_MAX
      ? []
      : [
          `its maintenance pages and password files have ${bytes} bytes, counted for each route, over the limit of ${ROUTE_FILES_BYTES_MAX}; use smaller files or fewer routes`,
        ];
  }

  #bytesOf({ kind, id }: RouteFileUse): number {
    return Buffer.byteLength(this.#state.get(kind, id)?.spec.data ?? '', 'base64');
  }
}

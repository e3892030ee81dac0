/** What one command has deployed to a stack, service by service. */
import type { Service } from '../../model/objects.ts';
import type { StackChanges } from '../../model/stack/api.ts';
import type { ApiConnection } from '../context.ts';
import { OwnChange, type Replaces, type Written } from './own-change.ts';

export interface StackWrites {
  readonly stack: string;
  /** The services before the command, by name. */
  readonly before: ReadonlyMap<string, Service>;
  /** The services as the command left them, by name, as far as it knows. */
  readonly written?: ReadonlyMap<string, Written>;
  /** The stack's revision after the command, also if the command made none. */
  readonly lastRevision?: number | undefined;
}

export function byName(services: readonly Service[]): Map<string, Service> {
  return new Map(services.map((service) => [service.spec.name, service]));
}

/** What the result of a deployment says that it wrote. */
export function writesOf({
  revision,
  specVersions = {},
}: StackChanges): Required<Pick<StackWrites, 'written' | 'lastRevision'>> {
  return {
    written: new Map(Object.entries(specVersions).map(([name, specVersion]) => [name, { specVersion }])),
    lastRevision: revision,
  };
}

/** The deployment with the services that the command has changed after it. */
export function withWrites<T extends StackWrites>(deployed: T, services: readonly Service[]): T {
  return { ...deployed, written: new Map([...(deployed.written ?? []), ...byName(services)]) };
}

export type SupersededCheck = (now: Service) => Promise<boolean>;

/** A check for all reads of the stack's services during one wait. */
export function supersededCheck(
  api: ApiConnection,
  { stack, before, written, lastRevision }: StackWrites,
  rule?: Replaces,
): SupersededCheck {
  const changes = new Map<string, OwnChange>();
  return async (now) => {
    const { name } = now.spec;
    const own = changes.get(name) ?? new OwnChange(before.get(name)?.spec, written?.get(name), rule);
    changes.set(name, own);
    if (!own.isSuperseded(now)) return false;
    if (lastRevision === undefined) return true;
    // The managers derive a Kubernetes workload's service again when something that it uses changes, without a revision.
    const { manifests, revision } = await api.call('stack.inspect', { stack });
    if (manifests === undefined || revision !== lastRevision) return true;
    own.accept(now);
    return false;
  };
}

/**
 * A stack's login for each registry. It is stored with the services that use it, and a service that lacks it gets it
 * from them (ADR 176).
 * Invariants:
 * - A non-admin gets only the logins of services that it could change, and so could pull with anyway.
 * - Kubernetes' pods share nothing: each has its own `imagePullSecrets`.
 */
import type { Caller } from '../../model/access/caller.ts';
import type { ServiceId } from '../../model/ids.ts';
import { registryOf } from '../../model/image-reference.ts';
import type { Service } from '../../model/objects.ts';
import { containersOf } from '../../model/pod.ts';
import type { ServiceSpec } from '../../model/spec.ts';
import { isOneOff } from '../../model/stack/one-off.ts';
import { mayChange } from '../admission/confinement.ts';
import { stackOf } from '../admission/patterns.ts';
import type { Action } from '../state/actions.ts';
import type { StateView } from '../state/view.ts';
import { credentialActions, isEmptyAuth } from './credentials.ts';

/** `X-Registry-Auth` values by registry. */
export type Logins = ReadonlyMap<string, string>;

/** The services that keep the stack's logins, the one with the newest last. A one-off's login is its own. */
export function loginHolders(view: StateView, stack: string, by: Caller | undefined): Service[] {
  if (stack === '') return [];
  const holders = [...view.all('credential')]
    .sort((a, b) => a.meta.version - b.meta.version)
    .flatMap(({ id }) => view.get('service', id) ?? [])
    .filter(({ spec, launch }) => stackOf(spec) === stack && !isOneOff(spec) && launch === undefined);
  if (holders.length === 0 || Iterator.from(view.all('kubernetesObject')).some((one) => one.stack === stack))
    return [];
  return by === undefined ? holders : holders.filter(mayChange(view, by));
}

export function loginsOf(view: StateView, holders: readonly { readonly id: ServiceId }[]): Logins {
  return new Map(holders.flatMap(({ id }) => Object.entries(view.get('credential', id)?.auths ?? {})));
}

/**
 * Those of `logins` that are for the registries of the service's images.
 * @param held its other logins, which would otherwise grow stale and later pass for the stack's newest.
 */
function usedBy({ task }: ServiceSpec, logins: Logins, held: object = {}): Record<string, string> {
  const images = containersOf(task).flatMap(({ image }) => image || []);
  const registries = new Set([...images.map(registryOf), ...Object.keys(held)]);
  return Object.fromEntries([...logins].filter(([registry]) => registries.has(registry)));
}

/** The credentials of a service that is created or updated alone. */
export function serviceLoginActions(
  view: StateView,
  caller: Caller,
  service: Service,
  registryAuth: string | null,
): Action[] {
  const kept = loginsOf(view, loginHolders(view, stackOf(service.spec), caller));
  return credentialActions(view, service, registryAuth, { defaults: usedBy(service.spec, kept) });
}

interface LoginRequest {
  readonly stack: string;
  readonly by?: Caller;
  /** By the name of the service. */
  readonly registryAuth?: Readonly<Record<string, string>>;
}

export interface DeploymentLogins {
  /** The stack's services with a login. One that the deployment leaves out still gets a new login. */
  readonly holders: readonly Service[];
  /** @param former those that the service had before it was removed. */
  actionsFor(service: Service, former?: Readonly<Record<string, string>>): Action[];
}

/** @param shared the services whose logins in the request become the stack's. */
export function deploymentLogins(
  view: StateView,
  { stack, by, registryAuth = {} }: LoginRequest,
  shared: readonly ServiceSpec[],
): DeploymentLogins {
  const auths = new Map(Object.entries(registryAuth));
  const holders = loginHolders(view, stack, by);
  const kept = loginsOf(view, holders);
  const given: Logins = new Map(
    shared.flatMap(({ name, task }) => {
      const auth = auths.get(name) ?? '';
      return auth === '' || isEmptyAuth(auth) ? [] : [[registryOf(task.container.image), auth] as const];
    }),
  );
  return {
    holders,
    actionsFor: (service, former) =>
      credentialActions(view, service, auths.get(service.spec.name) ?? null, {
        defaults: { ...former, ...usedBy(service.spec, kept, former) },
        renewed: usedBy(service.spec, given, former ?? view.get('credential', service.id)?.auths),
      }),
  };
}

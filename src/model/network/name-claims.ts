/**
 * Whose services a DNS name means to a task, where several stacks have it on the task's networks (ADR 55). The resolver
 * answers by this rule, and admission refuses a name that would change its result for another stack.
 *
 * 1. The task's own stack, if it has the name.
 * 2. Otherwise all that have chosen the name: as a full name, an alias or a host name.
 * 3. Otherwise the stack that first had it as a short name, such as `db` for `shop_db`.
 *
 * Claims come from specs, so a service keeps its names while it has no ready task. Names and stacks are in lower case.
 */
import type { NetworkId } from '../ids.ts';
import type { Service } from '../objects.ts';
import type { ServiceSpec } from '../spec.ts';
import { taskSpecsInUse } from '../status/dependency-status.ts';
import { isTemplate } from '../task-template.ts';

/** A service's names on one network, besides its full and its short name. */
export interface NetworkNames {
  readonly networkId: NetworkId;
  /** Its aliases, and its host name unless that is a template. */
  readonly names: readonly string[];
  /** The host name as it is written, if `names` has another form. */
  readonly spelling?: string;
  /** When it joined the network, in wall-clock milliseconds. */
  readonly joinedAt: number;
}

/** One stack's use of a name on a network. */
export interface NameClaim {
  /** '' for none. */
  readonly stack: string;
  /** The lowest wins. */
  readonly rank: number;
  readonly isSelector: boolean;
}

/** A service, as far as its claims depend on it. */
export interface Claimant {
  readonly name: string;
  readonly stack: string;
  readonly selector?: unknown;
}

/** A network of the task that resolves a name. */
export interface ClaimScope {
  readonly network: { readonly id: string; readonly name: string };
  claims(name: string): readonly NameClaim[];
}

const CHOSEN = -Infinity;

/** The claim of a container or service that is in no stack. */
export const STACKLESS_CLAIM: NameClaim = { stack: '', rank: CHOSEN, isSelector: false };

/** The form in which names are compared. */
export function canonicalName(name: string): string {
  const lower = name.toLowerCase();
  return lower.endsWith('.') ? lower.slice(0, -1) : lower;
}

/** Service name, and the short name within its stack. */
export function serviceNames(service: Claimant): string[] {
  const name = service.name.toLowerCase();
  const prefix = `${service.stack.toLowerCase()}_`;
  return service.stack !== '' && name.startsWith(prefix) ? [name, name.slice(prefix.length)] : [name];
}

export function networkNamesOf(service: Service): NetworkNames[] {
  return taskSpecsInUse(service).flatMap(({ networks, container: { hostname = '' } }) => {
    const hostnames = hostname === '' || isTemplate(hostname) ? [] : [hostname];
    return networks.map(({ target, aliases }) => ({
      networkId: target,
      names: [...aliases, ...hostnames].map((name) => canonicalName(name)),
      ...(hostnames.some((name) => name !== canonicalName(name)) && { spelling: hostname }),
      joinedAt: service.joinedAt?.[target] ?? service.meta.createdAt,
    }));
  });
}

/** The service's `joinedAt` once it has `spec`. The networks that it leaves keep theirs, for the rollback of that update. */
export function joinTimes(service: Service, spec: ServiceSpec, nowMs: number): Pick<Service, 'joinedAt'> {
  const current = new Set<string>(networkNamesOf(service).map(({ networkId }) => networkId));
  const added = spec.task.networks.filter(({ target }) => !current.has(target));
  if (added.length === 0) return {};
  const kept = Object.entries(service.joinedAt ?? {}).filter(([id]) => current.has(id));
  return { joinedAt: Object.fromEntries([...kept, ...added.map(({ target }) => [target, nowMs] as const)]) };
}

/** The service's claim to one of its names. Without `joinedAt` it came last. */
export function claimOf(service: Claimant, name: string, joinedAt = Infinity): NameClaim {
  return {
    stack: service.stack.toLowerCase(),
    rank: name === serviceNames(service)[1] ? joinedAt : CHOSEN,
    isSelector: service.selector !== undefined,
  };
}

/** The claims that win for a task whose own stack has none. */
export function strongest(claims: readonly NameClaim[]): NameClaim[] {
  const best = claims.reduce((least, { rank }) => Math.min(least, rank), Infinity);
  return claims.filter(({ rank }) => rank === best);
}

/** The stacks that `name` means to a task of `stack` on these networks; empty if nobody claims it. */
export function holdersOf(name: string, stack: string, scopes: readonly ClaimScope[]): ReadonlySet<string> {
  const claims = readingsOf(name, scopes).find(({ length }) => length > 0) ?? [];
  if (stack !== '' && claims.some((claim) => claim.stack === stack)) return new Set([stack]);
  return new Set(strongest(claims).map((claim) => claim.stack));
}

/**
 * The claims under each reading of a name, in order: `NAME`, `tasks.NAME`, `NAME.SLOT`, those with `.NETWORK`,
 * `HOSTNAME.NAME`, and that with `.NETWORK`.
 */
function* readingsOf(name: string, scopes: readonly ClaimScope[]): Generator<NameClaim[]> {
  yield* serviceReadings(name, scopes);
  if (!name.includes('.')) return;
  const qualified = scopes.flatMap((scope) => {
    const short = unqualified(name, scope.network);
    return short === null ? [] : { short, scope };
  });
  for (const { short, scope } of qualified) yield* serviceReadings(short, [scope]);
  yield memberReading(name, scopes);
  for (const { short, scope } of qualified) yield memberReading(short, [scope]);
}

function claimsTo(name: string, scopes: readonly ClaimScope[]): NameClaim[] {
  return scopes.flatMap((scope) => scope.claims(name));
}

function* serviceReadings(name: string, scopes: readonly ClaimScope[]): Generator<NameClaim[]> {
  yield claimsTo(name, scopes);
  if (name.startsWith('tasks.')) yield claimsTo(name.slice('tasks.'.length), scopes);
  const service = serviceOfTaskName(name);
  if (service !== undefined) yield claimsTo(service, scopes);
}

function memberReading(name: string, scopes: readonly ClaimScope[]): NameClaim[] {
  if (!name.includes('.') || serviceOfTaskName(name) !== undefined) return [];
  return claimsTo(name.slice(name.indexOf('.') + 1), scopes).filter(({ isSelector }) => isSelector);
}

/** `web` for `web.SLOT` and `web.NODE_ID`. No top-level domain looks like either. */
export function serviceOfTaskName(name: string): string | undefined {
  return /^(.+)\.(?:\d+|[0-9a-z]{25})$/.exec(name)?.[1];
}

/** `name` without its network qualifier: `.app`, or the engine's name for that network, which its PTR records end in. */
export function unqualified(name: string, network: ClaimScope['network']): string | null {
  const suffix = `.${network.name.toLowerCase()}`;
  if (name.endsWith(suffix)) return name.slice(0, -suffix.length);
  const engineName = name.endsWith(`-${network.id.slice(0, 8)}`) ? name.lastIndexOf('.sw-') : -1;
  return engineName > 0 ? name.slice(0, engineName) : null;
}

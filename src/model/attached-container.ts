/** What swarmd reads from the engine's inspect output of a standalone container on an attachable network. */
import type { AttachedContainer } from './network/attachments.ts';
import type { NetworkSpec } from './spec.ts';
import { traitsOf } from './workload/traits.ts';

/** Holds the `ndots` option of a container, which the engine must not see (`engineDnsOptions`). */
export const NDOTS_LABEL = 'swarmd.dns.ndots';

export interface InspectedContainer {
  readonly Id: string;
  readonly Name?: string;
  readonly Config?: { readonly Hostname?: string } | null;
  readonly State?: { readonly Running?: boolean };
  readonly NetworkSettings?: { readonly Networks?: object | null };
}

/** The container's DNS names: its name, then its host name and aliases. Skips host names that are invalid in DNS. */
export function containerNames(container: InspectedContainer, aliases: readonly string[]): string[] {
  const own = new Set([container.Name?.replace(/^\//, '') ?? '', container.Config?.Hostname ?? '']);
  return [...own, ...new Set(aliases)].filter((name) => /^[!-~]{1,253}$/.test(name));
}

/** The aliases in a result of `containerNames`. */
export function aliasesIn([name, ...others]: readonly string[], hostname: string | undefined): string[] {
  return name !== hostname && others[0] === hostname ? others.slice(1) : others;
}

/** Why only tasks can join the network; null if any container can. */
export function attachRefusal(spec: NetworkSpec): string | null {
  const refusal = `network ${spec.name} not manually attachable`;
  if (spec.driver !== 'overlay')
    return `${refusal}; only an overlay can be. Create a ${spec.driver} network without --scope swarm for containers that are not tasks`;
  if (spec.attachable || traitsOf(spec).actsAsBridge) return null;
  return `${refusal}; create it with --attachable for containers that are not tasks`;
}

/** The engine's names of the container's networks. */
export function networksOf(container: InspectedContainer | null): string[] {
  return Object.keys(container?.NetworkSettings?.Networks ?? {});
}

/** For messages. Only the engine of its node knows a container's id. */
export function describeContainer({ container, names }: AttachedContainer, hostname: string): string {
  return `${names?.[0] ?? container} on ${hostname}`;
}

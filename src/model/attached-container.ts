/** What swarmd reads from the engine's inspect output of a standalone container on an attachable network. */

/** Holds the `ndots` option of a container, which the engine must not see (`engineDnsOptions`). */
export const NDOTS_LABEL = 'swarmd.dns.ndots';

export interface InspectedContainer {
  readonly Id: string;
  readonly Name?: string;
  readonly Config?: { readonly Hostname?: string } | null;
  readonly NetworkSettings?: { readonly Networks?: object | null };
}

/** The container's DNS names: its name, then its host name and aliases. Skips host names that are invalid in DNS. */
export function containerNames(container: InspectedContainer, aliases: readonly string[]): string[] {
  const names = [container.Name?.replace(/^\//, '') ?? '', container.Config?.Hostname ?? '', ...aliases];
  return [...new Set(names)].filter((name) => /^[!-~]{1,253}$/.test(name));
}

/** The engine's names of the container's networks. */
export function networksOf(container: InspectedContainer | null): string[] {
  return Object.keys(container?.NetworkSettings?.Networks ?? {});
}

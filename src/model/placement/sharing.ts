/** Services that use the namespaces or volumes of another service's task, and so run on its node (ADR 48). */

export const shareKinds = ['network', 'ipc', 'pid', 'volumes'] as const;

/** Something that a task (the sharer) takes from a task of another service (the provider). */
export interface Share {
  readonly kind: (typeof shareKinds)[number];
  /** The full name of the provider: `shop_vpn`. */
  readonly service: string;
  /** Volumes only: mount all of them read-only. Otherwise each keeps the provider's mode. */
  readonly readOnly?: boolean;
}

interface Sharer {
  readonly shares?: readonly Share[];
}

/** The most shares of one service. */
export const SHARES_MAX = 32;

/** The names of the services that the task shares with, each once. */
export function providerNames({ shares = [] }: Sharer): string[] {
  return [...new Set(shares.map(({ service }) => service))];
}

/** The service whose network namespace the task joins. */
export function networkProvider({ shares }: Sharer): string | undefined {
  return shares?.find(({ kind }) => kind === 'network')?.service;
}

/** The services whose volumes the task mounts. */
export function volumeProviders({ shares = [] }: Sharer): string[] {
  return shares.filter(({ kind }) => kind === 'volumes').map(({ service }) => service);
}

/** Whether the provider must be running. Its volumes outlive its command; its namespaces do not. */
export function needsRunning({ shares = [] }: Sharer, provider: string): boolean {
  return shares.some(({ kind, service }) => service === provider && kind !== 'volumes');
}

/** The service at the end of a chain of shared networks, which has the addresses. The chain must have no cycle. */
export function networkOwner<T extends { readonly task: Sharer }>(
  spec: T,
  byName: ReadonlyMap<string, T>,
): T {
  const provider = byName.get(networkProvider(spec.task) ?? '');
  return provider === undefined ? spec : networkOwner(provider, byName);
}

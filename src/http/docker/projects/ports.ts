/** Adds the ports that swarmd publishes, of which the engine knows nothing, for `docker ps` and `docker port`. */
import type { PortConfig } from '../../../model/spec.ts';

interface ListedPort {
  readonly IP?: string;
  readonly PrivatePort: number;
  readonly PublicPort?: number;
  readonly Type: string;
}

interface Binding {
  readonly HostIp: string;
  readonly HostPort: string;
}

export interface PortFields {
  /** A word in a list, and an object in the description of one container. */
  readonly State?: string | { readonly Running?: boolean };
  readonly Ports?: readonly ListedPort[] | null;
  readonly NetworkSettings?: { readonly Ports?: Readonly<Record<string, readonly Binding[] | null>> | null };
}

const keyOf = ({ PrivatePort, Type }: ListedPort): string => `${PrivatePort}/${Type}`;

/** As in the engine, a stopped container has no ports. */
export function withPublishedPorts<T extends PortFields>(container: T, ports: readonly PortConfig[]): T {
  const { State, Ports, NetworkSettings } = container;
  const published = ports
    .filter(({ publishMode, publishedPort }) => publishMode === 'ingress' && publishedPort > 0)
    .flatMap(({ hostIps = ['0.0.0.0'], targetPort, publishedPort, protocol }) =>
      hostIps.map((IP) => ({ IP, PrivatePort: targetPort, PublicPort: publishedPort, Type: protocol })),
    );
  if (published.length === 0) return container;
  const byKey = Map.groupBy(published, keyOf);
  if (State === 'running' || State === 'paused') {
    const others = (Ports ?? []).filter((one) => one.PublicPort !== undefined || !byKey.has(keyOf(one)));
    return { ...container, Ports: [...published, ...others] };
  }
  if (typeof State !== 'object' || State.Running !== true) return container;
  const bindings = { ...NetworkSettings?.Ports };
  for (const [key, own] of byKey)
    bindings[key] = [
      ...own.map(({ IP, PublicPort }) => ({ HostIp: IP, HostPort: String(PublicPort) })),
      ...(bindings[key] ?? []),
    ];
  return { ...container, NetworkSettings: { ...NetworkSettings, Ports: bindings } };
}

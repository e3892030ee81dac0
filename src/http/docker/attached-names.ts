/** The DNS names and name servers of a container that joins an attachable network of the cluster. */
import { readFile } from 'node:fs/promises';
import { SwarmdError } from '../../base/errors.ts';
import type { ApiParams } from '../../model/api.ts';
import { engineDnsOptions, parseResolvConf } from '../../model/resolv-conf.ts';
import type { SwarmCalls } from './request.ts';

/** The parts of the engine's description of a container that matter for DNS. */
export interface InspectedContainer {
  readonly Id: string;
  readonly Name?: string;
  readonly Config?: { readonly Hostname?: string } | null;
}

/** Its name first, then its host name and aliases. The engine allows host names that DNS does not. */
export function containerNames(container: InspectedContainer, aliases: readonly string[]): string[] {
  const names = [container.Name?.replace(/^\//, '') ?? '', container.Config?.Hostname ?? '', ...aliases];
  return [...new Set(names)].filter((name) => /^[!-~]{1,253}$/.test(name));
}

/** The container's own resolver options, else the host's, without `ndots`. */
export async function attachedDnsOptions(own: readonly string[]): Promise<string[]> {
  const host = parseResolvConf(await readFile('/etc/resolv.conf', 'utf8').catch(() => ''));
  return engineDnsOptions(own.length > 0 ? own : host.options);
}

/** Connects the container. Managers of version 0.1.0 know no names, and connect it without them. */
export async function connectWithNames(
  swarm: SwarmCalls,
  params: ApiParams<'network.connect'>,
  signal: AbortSignal,
): Promise<void> {
  try {
    await swarm.call('network.connect', params, signal);
  } catch (error) {
    if (!(error instanceof SwarmdError && error.message.includes('has no parameter'))) throw error;
    const { ref, node, container, address } = params;
    await swarm.call('network.connect', { ref, node, container, address }, signal);
  }
}

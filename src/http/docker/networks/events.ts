/** The engine's events, with cluster networks in place of their carriers. */
import type { NodeNetworks } from '../../../model/network/node-networks.ts';
import { parseExactly } from '../exact-json.ts';
import { type Filters, matchesPrefix } from '../filters.ts';

interface EngineEvent {
  readonly Type?: string;
  readonly Action?: string;
  readonly Actor?: { readonly ID?: string; readonly Attributes?: Readonly<Record<string, string>> };
}

/** Also applies the filter `network`, which the engine would match against the carriers. */
export function withClusterEvents(lines: Buffer, filters: Filters, { carried }: NodeNetworks): Buffer {
  if (!filters.has('network') && !lines.includes('sw-')) return lines;
  const shown = (line: string): string => {
    const event = parseExactly(line) as EngineEvent;
    const { ID = '', Attributes = {} } = event.Actor ?? {};
    const network = event.Type === 'network' ? carried.get(Attributes['name'] ?? '') : undefined;
    const { id = ID, name = Attributes['name'] ?? '' } = network ?? {};
    if (!matchesPrefix(filters, 'network', id, name)) return '';
    if (network === undefined) return line;
    // A carrier comes and goes while its network stays.
    if (event.Action !== 'connect' && event.Action !== 'disconnect') return '';
    const Actor = { ID: id, Attributes: { ...Attributes, name, type: network.driver } };
    return `${JSON.stringify({ ...event, Actor })}\n`;
  };
  return Buffer.from(lines.toString().replaceAll(/[^\n]+\n/g, shown));
}

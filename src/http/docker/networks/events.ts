/** The engine's events, with cluster networks in place of their carriers. */
import type { NodeNetworks } from '../../../model/network/node-networks.ts';
import { parseExactly } from '../exact-json.ts';
import { type Filters, matchesPrefix } from '../filters.ts';
import { NETWORK_LABEL, parseEngineName } from '../../../model/network/engine-names.ts';
import { REQUESTED_LABEL } from './descriptions.ts';

interface EngineEvent {
  readonly Type?: string;
  readonly Action?: string;
  readonly Actor?: { readonly ID?: string; readonly Attributes?: Readonly<Record<string, string>> };
}

/** Also applies the filter `network`, which the engine would match against the carriers. */
export function withClusterEvents(lines: Buffer, filters: Filters, { carried }: NodeNetworks): Buffer {
  if (!filters.has('network') && !lines.includes('sw-') && !lines.includes(REQUESTED_LABEL)) return lines;
  const shown = (line: string): string => {
    const event = parseExactly(line) as EngineEvent;
    const { ID = '', Attributes = {} } = event.Actor ?? {};
    const network = event.Type === 'network' ? carried.get(Attributes['name'] ?? '') : undefined;
    const { id = ID, name = Attributes['name'] ?? '' } = network ?? {};
    if (!matchesPrefix(filters, 'network', id, name)) return '';
    if (network === undefined) return event.Type === 'container' ? withoutOwnLabels(event) : line;
    // A carrier comes and goes while its network stays.
    if (event.Action !== 'connect' && event.Action !== 'disconnect') return '';
    const Actor = { ID: id, Attributes: { ...Attributes, name, type: network.driver } };
    return `${JSON.stringify({ ...event, Actor })}\n`;
  };
  return Buffer.from(lines.toString().replaceAll(/[^\n]+\n/g, shown));
}

/** A container's events have its labels, which are shown as in its description. */
function withoutOwnLabels(event: EngineEvent): string {
  const { [REQUESTED_LABEL]: _requested, ...others } = event.Actor?.Attributes ?? {};
  const main = parseEngineName(others[NETWORK_LABEL] ?? '');
  const Attributes = { ...others, ...(main && { [NETWORK_LABEL]: main.name }) };
  return `${JSON.stringify({ ...event, Actor: { ...event.Actor, Attributes } })}\n`;
}

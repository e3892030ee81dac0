/**
 * swarmd's own keys in compose files. Other readers pass over keys that begin with `x-`, so what is mistyped or stands in
 * the wrong place would have no effect without a word.
 */
import { nearestName } from '../base/nearest-name.ts';
import type { KeyTable } from './yaml/reader.ts';
import { deployKeys, placementKeys, portKeys, rootKeys, serviceKeys } from './service/keys.ts';

/** The keys of each mapping that has some, and how the mapping is called below its service. */
const PLACES: readonly (readonly [KeyTable, string, readonly string[]])[] = [
  [serviceKeys, '', ['x-api-access', 'x-artifacts', 'x-init-containers', 'x-probes', 'x-sidecars']],
  [
    deployKeys,
    'deploy.',
    ['x-autoscale', 'x-rebalance', 'x-schedule', 'x-session-affinity', 'x-volume-affinity', 'x-when-cut-off'],
  ],
  [
    placementKeys,
    'deploy.placement.',
    ['x-affinities', 'x-preferred-constraints', 'x-strategy', 'x-volume-affinity'],
  ],
  [portKeys, 'ports[].', ['x-proxy-protocol']],
];

/** Why the extension `key` of a mapping with the keys of `table` has no effect; null: it has one, or is not ours. */
export function extensionWarning(table: KeyTable, key: string): string | null {
  // Its extensions are fragments, which authors name as they like.
  if (table === rootKeys) return null;
  const names = PLACES.flatMap(([, , keys]) => keys.map((own) => own.slice(2)));
  const meant = `x-${nearestName(key.slice(2), names)}`;
  const places = PLACES.filter(([, , keys]) => keys.includes(meant));
  const place = places.at(-1);
  if (place === undefined || (key === meant && places.some(([own]) => own === table))) return null;
  const where = `${place[1]}${meant} of the service`;
  return key === meant ? `ignored here; write ${where}` : `ignored; did you mean ${where}?`;
}

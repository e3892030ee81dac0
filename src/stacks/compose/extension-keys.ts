/**
 * Warnings about swarmd's extension keys. Unknown `x-` keys are valid in compose files, so a mistyped or misplaced one
 * would otherwise be ignored silently.
 */
import { nearestName } from '../../base/nearest-name.ts';
import {
  deployKeys,
  fileReferenceKeys,
  type KeyTable,
  placementKeys,
  portKeys,
  restartKeys,
  rollbackKeys,
  rootKeys,
  serviceKeys,
  updateKeys,
  volumeOptionKeys,
} from './service/keys.ts';

/** For each mapping with extensions: its key table, its path below the service, and its extension keys. */
const PLACES: readonly (readonly [KeyTable, string, readonly string[]])[] = [
  [
    serviceKeys,
    '',
    [
      'x-api-access',
      'x-artifacts',
      'x-artifacts-directory',
      'x-init-containers',
      'x-network-policy',
      'x-probes',
      'x-expose',
      'x-routes',
      'x-selector',
      'x-sidecars',
    ],
  ],
  [
    deployKeys,
    'deploy.',
    [
      'x-auto-update',
      'x-autoscale',
      'x-disruption-budget',
      'x-gang',
      'x-identity',
      'x-indexed',
      'x-preemption',
      'x-priority',
      'x-rebalance',
      'x-schedule',
      'x-session-affinity',
      'x-volume-affinity',
      'x-when-cut-off',
      'x-max-concurrent',
    ],
  ],
  [
    placementKeys,
    'deploy.placement.',
    [
      'x-affinities',
      'x-any-of',
      'x-preferred-constraints',
      'x-replica-limits',
      'x-spread-limits',
      'x-strategy',
      'x-tolerations',
      'x-volume-affinity',
    ],
  ],
  [restartKeys, 'deploy.restart_policy.', ['x-backoff']],
  [rollbackKeys, 'deploy.rollback_config.', ['x-max-surge', 'x-max-unavailable']],
  [
    updateKeys,
    'deploy.update_config.',
    ['x-canary', 'x-canary-analysis', 'x-canary-weight', 'x-max-surge', 'x-max-unavailable'],
  ],
  [volumeOptionKeys, 'volumes[].volume.', ['x-gid', 'x-memory', 'x-mode', 'x-scope', 'x-uid']],
  [portKeys, 'ports[].', ['x-dynamic', 'x-proxy-protocol']],
  [serviceKeys, '', ['x-discovery-variables', 'x-expand-variables', 'x-hooks']],
  [fileReferenceKeys, 'secrets[].', ['x-variable']],
];

/** Why extension `key` has no effect in a mapping of `table`; null if it has one or is not swarmd's. */
export function extensionWarning(table: KeyTable, key: string): string | null {
  // Top-level extensions are YAML fragments with arbitrary names.
  if (table === rootKeys) return null;
  const names = PLACES.flatMap(([, , keys]) => keys.map((own) => own.slice(2)));
  const meant = `x-${nearestName(key.slice(2), names)}`;
  const places = PLACES.filter(([, , keys]) => keys.includes(meant));
  const place = places.at(-1);
  if (place === undefined || (key === meant && places.some(([own]) => own === table))) return null;
  const where = `${place[1]}${meant} of the service`;
  return key === meant ? `ignored here; write ${where}` : `ignored; did you mean ${where}?`;
}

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
  projectServiceKeys,
  serviceKeys,
  updateKeys,
  volumeKeys,
  volumeMountKeys,
  volumeOptionKeys,
} from './service/keys.ts';
import { allEntries } from '../../model/settings/entries.ts';

/** A mapping with extensions: its key table, its path below the service, and its extension keys. */
type Place = readonly [KeyTable, string, readonly string[]];

function declaredIn(table: KeyTable, path: string): Place {
  const keys = allEntries.flatMap(({ key }) =>
    key?.startsWith(`${path}x-`) ? [key.slice(path.length)] : [],
  );
  return [table, path, keys.filter((key) => !key.includes('.')).sort()];
}

/** Of several places of a key, a warning names the last. */
const PLACES: readonly Place[] = [
  declaredIn(serviceKeys, ''),
  declaredIn(projectServiceKeys, ''),
  declaredIn(deployKeys, 'deploy.'),
  [deployKeys, 'deploy.', ['x-volume-affinity']],
  declaredIn(placementKeys, 'deploy.placement.'),
  declaredIn(restartKeys, 'deploy.restart_policy.'),
  declaredIn(rollbackKeys, 'deploy.rollback_config.'),
  declaredIn(updateKeys, 'deploy.update_config.'),
  [volumeOptionKeys, 'volumes[].volume.', ['x-gid', 'x-memory', 'x-mode', 'x-scope', 'x-uid']],
  [portKeys, 'ports[].', ['x-dynamic', 'x-proxy-protocol']],
  [fileReferenceKeys, 'secrets[].', ['x-on-change', 'x-variable']],
  [volumeMountKeys, 'volumes[].', ['x-backup', 'x-capture', 'x-copies', 'x-group', 'x-group-when']],
  [volumeKeys, '', ['x-backup', 'x-capture', 'x-copies', 'x-single-writer']],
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
  const where = `${place[1]}${meant} of ${place[0] === volumeKeys ? 'the top-level volume' : 'the service'}`;
  return key === meant ? `ignored here; write ${where}` : `ignored; did you mean ${where}?`;
}

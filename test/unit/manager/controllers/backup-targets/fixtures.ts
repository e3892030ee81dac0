/** A target that takes the cluster daily, and backups at it. */
import type { Action } from '../../../../../src/manager/state/actions.ts';
import { NEW_META } from '../../../../../src/model/meta.ts';

export const source = { url: '/backups', key: 'key', credentials: {} };

export const targetCreation: Action = {
  kind: 'create',
  table: 'backupTarget',
  object: { id: 'offsite', meta: NEW_META, ...source, cluster: { schedule: '@daily', keep: { last: 1 } } },
};

export function backupCreation(id: string, volumeId = 'volume'): Action {
  const capture = { snapshot: id, at: 1, sizeBytes: 1, operationId: id };
  return {
    kind: 'create',
    table: 'volumeBackup',
    object: { id, meta: NEW_META, volumeId, target: 'offsite', path: 'old', ...capture },
  };
}

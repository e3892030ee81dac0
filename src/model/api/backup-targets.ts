/** The methods of backup targets. */
import { LEVEL_0_3 } from '../../base/feature-level.ts';
import type { BackupTarget } from '../volumes/objects.ts';
import { about, onLeader, onManager } from './contract.ts';
import type { Keyed, Warned } from './views.ts';
import type { VolumeCondition } from '../status/conditions.ts';
import { type Retention } from '../volumes/policy.ts';

export type BackupTargetView = Omit<BackupTarget, 'key' | 'credentials'> & {
  readonly credentialNames: readonly string[];
};

/** What restic needs to read the backups in one repository, besides the target's credentials. */
export interface RepositoryAccess {
  readonly repository: string;
  readonly password: string;
  /** The node that has the volume. */
  readonly hostname: string;
  /** The newest backup that is not known to be damaged. */
  readonly snapshot: string;
  readonly at: number;
}

/** `schedule` and `keep` are those of the volumes that the default target takes. */
export type DefaultSettings = { default?: boolean; schedule?: string; keep?: Retention };

/** `credentials` names a secret. An empty `clusterSchedule` means that the target takes volumes only. */
type Settings = { name: string; credentials?: string; clusterSchedule?: string } & DefaultSettings;

export const backupTargetContracts = about('backupTarget', {
  // These wait for the target, so they hold no lock.
  'backup-target.create': onLeader<Settings & { url: string; key?: string }, BackupTargetView & Warned>(
    'admin',
    'change',
    { locks: 'none', level: [LEVEL_0_3, 'a backup target'] },
  ),
  'backup-target.update': onLeader<Settings & { url?: string }, BackupTargetView & Partial<Warned>>(
    'admin',
    'change',
    {
      locks: 'none',
    },
  ),
  'backup-target.save': onLeader<{ name: string; newRepository?: boolean }, BackupTargetView & Warned>(
    'admin',
    'change',
    {
      locks: 'none',
      audit: 'after',
    },
  ),
  'backup-target.flush': onLeader<Record<never, never>, Warned>('deployer', 'read'),
  'backup-target.list': onManager<
    Record<never, never>,
    ({ readonly id: string; readonly conditions?: readonly VolumeCondition[] } & Partial<BackupTargetView>)[]
  >('deployer', 'read'),
  'backup-target.inspect': onManager<{ name: string }, BackupTargetView>('admin', 'read'),
  'backup-target.key': onLeader<
    { name: string; volume?: string },
    { key: string } | { repositories: RepositoryAccess[] }
  >('admin', 'reveal'),
  'backup-target.remove': onLeader<{ name: string; force?: boolean } & Keyed, Warned | null>(
    'admin',
    'change',
    {
      // It takes them all, once it has waited for the target.
      locks: 'none',
      retriedBy: 'client',
    },
  ),
});

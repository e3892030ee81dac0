/** The methods of volumes and their data. */
import type { TransientVolume } from '../volumes/hidden-paths.ts';
import { LEVEL_0_3, LEVEL_0_4, LEVEL_0_5 } from '../../base/feature-level.ts';
import type { VolumeView } from '../resource-api.ts';
import type { InventoryQuery, StackInventory } from '../stack/project.ts';
import type { VolumeOperationView, VolumeSize } from '../volumes/views.ts';
import type { OptOut, StackBackupView, StackRestoreChoice, UpcomingData } from '../stack/backups.ts';
import { about, onLeader, onManager, type Traits } from './contract.ts';
import type { Keyed } from './views.ts';

/** `node` is the host name or id of the node that has the volume, if several do. */
export type VolumeChoice = { name: string; node?: string; dryRun?: boolean } & Keyed;

const level: Traits['level'] = [LEVEL_0_3, 'backing up, moving and measuring volumes'];

/** It returns once the operation is recorded. `volume.operation` tells how that ends. */
const operation = <Params>(role: 'deployer' | 'operator', traits: Traits = { inDashboard: true }) =>
  onLeader<VolumeChoice & Params, VolumeOperationView>(role, 'change', {
    locks: 'none',
    retriedBy: 'client',
    level,
    ...traits,
  });

const stackOperation = <Params>() =>
  onLeader<{ stack: string } & Keyed & Params, VolumeOperationView>('deployer', 'change', {
    locks: 'all',
    retriedBy: 'client',
    isLarge: true,
    level: [LEVEL_0_4, 'backing up and restoring a stack'],
  });

export const volumeContracts = {
  ...about('volume', {
    /** Those that services mount come first. `total` counts those beyond the limit too. */
    'volume.list': onManager<
      { name: string | null; allNodes?: boolean },
      { volumes: VolumeView[]; total: number; transient?: TransientVolume[] }
    >('viewer', 'read'),
    /** What a node cannot measure in time has its size of the last five minutes, or is omitted. */
    'volume.measure': onLeader<{ name: string | null }, VolumeSize[]>('viewer', 'read', {
      level,
      isLarge: true,
    }),
    /** Asks the nodes, unlike `volume.list`. */
    'volume.inventory': onLeader<InventoryQuery, StackInventory>('deployer', 'read', {
      level: [LEVEL_0_3, 'asking the nodes for their volumes'],
      isLarge: true,
    }),
    /** Deletes one node's volume and its standby copies. `isRemoved` is false while a former task still has it. */
    'volume.remove': onLeader<
      { stack?: string; name: string; node: string; leftovers?: 'copies' | 'backups' },
      { isRemoved: boolean }
    >('operator', 'change', {
      locks: 'none',
      audit: 'before',
      inDashboard: true,
      level: [LEVEL_0_3, 'deleting volumes'],
    }),
    /** `isCreated` is false if the path exists, or if the node has seen data there. The stack needs the bind's grant. */
    'volume.create-directory': onLeader<
      { stack: string; node: string; path: string },
      { isCreated: boolean }
    >('deployer', 'change', {
      locks: 'none',
      audit: 'before',
      level: [LEVEL_0_5, 'creating a directory on a node'],
    }),
    'volume.abandon': onLeader<{ name: string; node: string | null; once?: string }, null>(
      'operator',
      'change',
      { locks: 'none', retriedBy: 'manager' },
    ),
  }),

  ...about('volumeOperation', {
    'volume.backup': operation<{ target?: string }>('deployer'),
    'volume.accept': operation<unknown>('deployer', {}),
    'volume.verify': operation<unknown>('deployer'),
    'volume.restore': operation<{
      until?: number;
      backup?: string;
      as?: string;
      target?: string;
      to?: string;
    }>('deployer'),
    'volume.move': operation<{ to: string }>('operator'),
    'volume.failover': operation<{ to?: string }>('operator'),
    /** The caller must be allowed to start such an operation. */
    'volume.cancel': operation<unknown>('deployer'),
    /** Fails with NOT_FOUND and the reason `no-data` if there is nothing to back up. The backup gets the operation's id. */
    'stack.backup': stackOperation<{
      target?: string;
      upcoming?: UpcomingData[];
      optedOut?: OptOut[];
      dryRun?: boolean;
    }>(),
    'stack.restore': stackOperation<StackRestoreChoice & { dryRun?: boolean }>(),
    'stack.cancel': stackOperation<unknown>(),
    /** Newest first, with the stack's last backup or restore. */
    'stack.backups': onManager<
      { stack: string },
      { backups: StackBackupView[]; operation?: VolumeOperationView }
    >('viewer', 'read'),
    'volume.operation': onLeader<{ ref: string }, VolumeOperationView>('viewer', 'read', { level }),
  }),
};

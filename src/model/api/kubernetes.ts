/** The methods behind Kubernetes' API. */
import { LEVEL_0_3 } from '../../base/feature-level.ts';
import type { ObjectWrite, WriteResult } from '../kubernetes/api.ts';
import { about, onLeader } from './contract.ts';

export const kubernetesContracts = about('kubernetesObject', {
  /** Changes an object together with the services that are derived from it. The document replaces the stored one. */
  'kubernetes.write': onLeader<ObjectWrite & { once?: string }, WriteResult>('deployer', 'change', {
    locks: 'all',
    retriedBy: 'manager',
    level: [LEVEL_0_3, 'an object of Kubernetes'],
    isLarge: true,
    carriesStack: true,
  }),
  /** Fails with the reason `budget` if the pod may not stop yet. A repeated call changes nothing. */
  'kubernetes.evict': onLeader<{ ref: string; dryRun: boolean }, Pick<WriteResult, 'warnings'>>(
    'deployer',
    'change',
    {
      locks: 'all',
      level: [LEVEL_0_3, 'an eviction'],
    },
  ),
});

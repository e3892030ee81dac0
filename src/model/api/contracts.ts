/** The contracts of all API methods, by name. */
import { accessContracts } from './access.ts';
import { backupTargetContracts } from './backup-targets.ts';
import { clusterContracts } from './cluster.ts';
import { frameworkContracts } from './frameworks.ts';
import { kubernetesContracts } from './kubernetes.ts';
import { recordContracts } from './records.ts';
import { resourceContracts } from './resources.ts';
import { serviceContracts } from './services.ts';
import { stackContracts } from './stacks.ts';
import { volumeContracts } from './volumes.ts';

export const methodContracts: typeof clusterContracts &
  typeof accessContracts &
  typeof backupTargetContracts &
  typeof serviceContracts &
  typeof stackContracts &
  typeof resourceContracts &
  typeof volumeContracts &
  typeof kubernetesContracts &
  typeof recordContracts &
  typeof frameworkContracts = {
  ...clusterContracts,
  ...accessContracts,
  ...backupTargetContracts,
  ...serviceContracts,
  ...stackContracts,
  ...resourceContracts,
  ...volumeContracts,
  ...kubernetesContracts,
  ...recordContracts,
  ...frameworkContracts,
};

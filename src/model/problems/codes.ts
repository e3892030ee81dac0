/** The codes of problems. They are public names: later versions may add some. */
import type { Alert } from '../history/event.ts';
import type { HealthCondition, ScalingCondition } from '../status/conditions.ts';

/** A service has one of these at a time. */
export type ServiceCode =
  | HealthCondition['reason']
  | ScalingCondition['reason']
  | 'Stopped'
  | 'Exited'
  | 'Paused'
  | 'NoEligibleNode';

export type NodeCode =
  | 'NodeLost'
  | 'NodeSilent'
  | 'NodeRestarting'
  | 'NodeDraining'
  | 'NodeDrained'
  | 'NodePaused'
  | 'NodeUnhealthy'
  | 'NodeWarning';

export type RouteCode =
  | 'RouteNotServed'
  | 'RouteTaskUnreachable'
  | 'RouteNotEverywhere'
  | 'RouteMaintenance'
  | 'RequestsFailed'
  | 'CertificatePending'
  | 'CertificateFailed'
  | 'CertificateExpired'
  | 'CertificateExpiring';

export type ProblemCode =
  | ServiceCode
  | NodeCode
  | RouteCode
  | 'QuorumAtRisk'
  | 'FewManagers'
  | 'ClusterBackupAtRisk'
  | 'ClusterBackupFailed'
  | 'DataAtRisk'
  | 'DataNotFound'
  | 'BackupFailed'
  | 'Unprotected'
  | 'VolumeOperation'
  | 'FollowFailed'
  | 'DeployingCommit'
  | 'NotChecked';

/** The problems whose beginning has an alert of its own kind. Any other raises the alert `problem`. */
export const OWN_ALERTS: { readonly [Code in ProblemCode]?: Alert } = {
  NodeLost: 'node-lost',
  NodeUnhealthy: 'node-unhealthy',
  CrashLoop: 'crash-loop',
  UpdatePaused: 'update-failed',
  RollbackPaused: 'update-failed',
  FollowFailed: 'update-failed',
  CertificateFailed: 'certificate',
  CertificateExpired: 'certificate',
  CertificateExpiring: 'certificate',
  ClusterBackupAtRisk: 'data',
  DataAtRisk: 'data',
};

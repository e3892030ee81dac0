/** The codes of problems. They are public names: later versions may add some. */
import type { Alert } from '../history/event.ts';

/** A service has one of these at a time. Most are the reason of its condition. */
const SERVICE_CODES = [
  'Unschedulable',
  'CrashLoop',
  'TaskFailed',
  'TaskStopped',
  'Restarting',
  'SlowStart',
  'Unhealthy',
  'NodeDown',
  'AwaitingNode',
  'UpdatePaused',
  'RollbackPaused',
  'RolloutStalled',
  'LastRunFailed',
  'SelectsNothing',
  'PortNotExposed',
  'AwaitingDependency',
  'DependencyFailing',
  'DependencyFailed',
  'MaxReplicas',
  'Quota',
  'Exited',
  'NoEligibleNode',
  'Stopped',
  'Paused',
  'RecentFailures',
  'RolledBack',
  'Starting',
  'Updating',
  'RollingBack',
  'StartingCanaries',
  'AwaitingPromotion',
  'AnalyzingCanaries',
] as const;

const NODE_CODES = [
  'NodeLost',
  'NodeLeft',
  'NodeSilent',
  'NodeRestarting',
  'NodeDraining',
  'NodeDrained',
  'NodePaused',
  'EngineLost',
  'NodeUnhealthy',
  'NodeWarning',
] as const;

const ROUTE_CODES = [
  'RouteNotServed',
  'RouteTaskUnreachable',
  'RouteNotEverywhere',
  'RouteMaintenance',
  'RequestsFailed',
  'CertificatePending',
  'CertificateFailed',
  'CertificateExpired',
  'CertificateExpiring',
  'CertificateUntrusted',
] as const;

export const PROBLEM_CODES = [
  ...SERVICE_CODES,
  ...NODE_CODES,
  ...ROUTE_CODES,
  'QuorumAtRisk',
  'OneManager',
  'TwoManagers',
  'ClusterBackupAtRisk',
  'ClusterBackupFailed',
  'DataAtRisk',
  'DataNotFound',
  'BindDeleted',
  'ReservedPort',
  'BackupFailed',
  'RestoreFailed',
  'Unprotected',
  'VolumeOperation',
  'FollowFailed',
  'DeployingCommit',
  'NotChecked',
] as const;

export type NodeCode = (typeof NODE_CODES)[number];
export type RouteCode = (typeof ROUTE_CODES)[number];
export type ProblemCode = (typeof PROBLEM_CODES)[number];

/** The problems whose beginning usually has an alert of its own kind. Without that, a problem raises the alert `problem`. */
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

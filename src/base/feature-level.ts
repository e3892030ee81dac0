/**
 * The feature levels that this program supports. A level is a set of object kinds and actions that every manager of a
 * cluster can apply; `manager/state/feature-levels.ts` says what each level contains. See docs/reference/versions.md.
 */

/** The level of swarmd 0.1.0, and of any node or cluster that does not state one. */
export const BASE_FEATURE_LEVEL: number = 1;

// Levels 2 to 7 all came with 0.2.0. A later release adds at most one, which is named after it.

/** Managers store `hostIps`, and workers honour it. */
export const HOST_IPS_LEVEL = 2;
/** A spec may carry an echo for Docker's API. */
export const ECHO_FEATURE_LEVEL = 2;
/** Managers store and deploy stacks. */
export const STACKS_LEVEL = 3;
/** Dependencies between services. */
export const DEPENDENCIES_LEVEL = 3;
/** Tasks share namespaces and volumes with those of another service. */
export const SHARING_LEVEL = 3;
/** Workers honour the container settings that 0.1.0 lacks. */
export const CONTAINER_SETTINGS_LEVEL = 3;
/** Images that the cluster builds and stores itself. */
export const CLUSTER_IMAGES_LEVEL = 3;
/** Nodes serve the lookups of automatic updates. */
export const LOOKUP_LEVEL = 3;
/** Identities, policies, the audit log, named join tokens and webhooks. */
export const ACCESS_LEVEL = 4;
/** `Task.origin`, which older managers would drop from their snapshots. */
export const TASK_ORIGIN_LEVEL = 4;
/** Routes, certificates, canaries and scaling by traffic. */
export const ROUTES_LEVEL = 5;
/** The settings of Kubernetes workloads, such as pods, probes and taints. */
export const WORKLOADS_LEVEL = 6;
/** Priorities, indexed and gang jobs, frameworks and the choice of ingress nodes. */
export const SCHEDULING_LEVEL = 7;

/** The level of everything that 0.3.0 adds to the replicated state. */
export const LEVEL_0_3: number = 8;
/** The level of everything that 0.4.0 adds, such as rows for tasks with more than 32 members. */
export const LEVEL_0_4: number = 9;

/** The level of everything that 0.5.0 adds, such as the lost directories in a node's description. */
export const LEVEL_0_5: number = 10;

/** The highest level that this program can apply. Raise it by one in a release that adds to the replicated state. */
export const SUPPORTED_FEATURE_LEVEL: number = 10;

/** The level that brought each feature. Code asks for a feature with {@link supports}, and compares no levels. */
const FEATURE_LEVELS = {
  hostIps: HOST_IPS_LEVEL,
  dockerEcho: ECHO_FEATURE_LEVEL,
  stacks: STACKS_LEVEL,
  sharing: SHARING_LEVEL,
  clusterImages: CLUSTER_IMAGES_LEVEL,
  imageLookups: LOOKUP_LEVEL,
  access: ACCESS_LEVEL,
  taskOrigins: TASK_ORIGIN_LEVEL,
  routes: ROUTES_LEVEL,
  workloads: WORKLOADS_LEVEL,
  scheduling: SCHEDULING_LEVEL,
  evictionCauses: LEVEL_0_3,
  failureOutputs: LEVEL_0_3,
  joinOrder: LEVEL_0_3,
  kubernetesObjects: LEVEL_0_3,
  managedVolumes: LEVEL_0_3,
  nodeTransitions: LEVEL_0_3,
  packedRecords: LEVEL_0_3,
  peerRecords: LEVEL_0_3,
  prepulls: LEVEL_0_3,
  projects: LEVEL_0_3,
  readmission: LEVEL_0_3,
  siteRoutes: LEVEL_0_3,
  stackRetry: LEVEL_0_3,
  anonymousVolumes: LEVEL_0_4,
  attachOptions: LEVEL_0_4,
  backupChecks: LEVEL_0_4,
  backupOptions: LEVEL_0_4,
  claims: LEVEL_0_4,
  clusterBuilds: LEVEL_0_4,
  composeKeys: LEVEL_0_4,
  electionNotes: LEVEL_0_4,
  engineAccess: LEVEL_0_4,
  followedProjects: LEVEL_0_4,
  hostnames: LEVEL_0_4,
  inPlaceRestarts: LEVEL_0_4,
  keptContainers: LEVEL_0_4,
  kubernetesWrites: LEVEL_0_4,
  lastingAddresses: LEVEL_0_4,
  networkPruning: LEVEL_0_4,
  nodeReports: LEVEL_0_4,
  outageGrace: LEVEL_0_4,
  problemSummary: LEVEL_0_4,
  projectDirectories: LEVEL_0_4,
  recoveryOrigins: LEVEL_0_4,
  repeatedUpdates: LEVEL_0_4,
  routerSettings: LEVEL_0_4,
  safeUpdates: LEVEL_0_4,
  scaledHeartbeats: LEVEL_0_4,
  skippedDependencies: LEVEL_0_4,
  stackBackups: LEVEL_0_4,
  subnetGrowth: LEVEL_0_4,
  wideTaskRows: LEVEL_0_4,
  certificateChoice: LEVEL_0_5,
  checkouts: LEVEL_0_5,
  deployerBuilds: LEVEL_0_5,
  diskUsers: LEVEL_0_5,
  failedVersions: LEVEL_0_5,
  fileDigests: LEVEL_0_5,
  followedValues: LEVEL_0_5,
  formerUses: LEVEL_0_5,
  keptLogs: LEVEL_0_5,
  lostDirectories: LEVEL_0_5,
  marathonHttps: LEVEL_0_5,
  passwordFields: LEVEL_0_5,
  problemAlerts: LEVEL_0_5,
  pullsAhead: LEVEL_0_5,
  routerInside: LEVEL_0_5,
  runRevisions: LEVEL_0_5,
  scaledBackups: LEVEL_0_5,
  stackImages: LEVEL_0_5,
  stackOrigins: LEVEL_0_5,
  statusCodes: LEVEL_0_5,
  takeovers: LEVEL_0_5,
} as const;

export type FeatureName = keyof typeof FEATURE_LEVELS;

export function supports(level: number, feature: FeatureName): boolean {
  return level >= FEATURE_LEVELS[feature];
}

/** A level read from a peer; undefined unless it is a valid one. */
export function parseFeatureLevel(value: unknown): number | undefined {
  return typeof value === 'number' && Number.isSafeInteger(value) && value >= BASE_FEATURE_LEVEL
    ? value
    : undefined;
}

/** The highest level that the node last reported. */
export function reportedLevel(node: { readonly description: { readonly featureLevel?: number } }): number {
  return node.description.featureLevel ?? BASE_FEATURE_LEVEL;
}

export function nodeSupports(node: Parameters<typeof reportedLevel>[0], feature: FeatureName): boolean {
  return supports(reportedLevel(node), feature);
}

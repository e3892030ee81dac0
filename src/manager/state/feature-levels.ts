/**
 * The cluster's feature level, and what each level allows in the replicated state.
 * Invariants:
 * 1. The level rises only while every manager in the state reports support for the new level, and never falls.
 * 2. A node below the cluster's level does not become a manager.
 * 3. Nothing is proposed that needs a higher level than the cluster has.
 *
 * The store checks 1 and 2 when it applies an entry, so the log orders a join against a raise. Neither rejects anything
 * at the base level, where managers of 0.1.0 must reach the same state without these rules.
 */
import { SwarmdError } from '../../base/errors.ts';
import {
  BASE_FEATURE_LEVEL,
  type FeatureName,
  LEVEL_0_3,
  LEVEL_0_4,
  LEVEL_0_5,
  reportedLevel,
  SUPPORTED_FEATURE_LEVEL,
  supports,
} from '../../base/feature-level.ts';
import { newerDataError } from '../../base/stored-format.ts';
import type { Cluster, ClusterNode, TableName } from '../../model/objects.ts';
import type { Action, Refusal } from './actions.ts';
import { type Feature, features } from './features.ts';
import type { StateView } from './view.ts';

/** The level that each part of the replicated state needs. */
export interface FeatureTable {
  /** The highest level that the program can apply. */
  readonly supported: number;
  readonly tables: Readonly<Record<TableName, number>>;
  /** Without `raise-level`, which has its own rule: {@link raiseRefusal}. */
  readonly actions: Readonly<Record<Exclude<Action['kind'], 'raise-level'>, number>>;
  readonly features: readonly Feature[];
}

/** Released entries never change. A new entry gets a level that no release supports yet. */
export const featureTable: FeatureTable = {
  supported: SUPPORTED_FEATURE_LEVEL,
  tables: {
    cluster: 1,
    node: 1,
    service: 1,
    task: 1,
    network: 1,
    secret: 1,
    config: 1,
    credential: 1,
    volume: 1,
    image: 3,
    stack: 3,
    revision: 3,
    part: 3,
    chunk: 3,
    source: 3,
    identity: 4,
    provider: 4,
    grant: 4,
    volumeOrigin: 4,
    quota: 4,
    joinToken: 4,
    audit: 4,
    webhook: 4,
    certificate: 5,
    acmeAccount: 5,
    framework: 7,
    roleWeight: 7,
    trust: LEVEL_0_3,
    backupTarget: LEVEL_0_3,
    managedVolume: LEVEL_0_3,
    volumeBackup: LEVEL_0_3,
    volumeOperation: LEVEL_0_3,
    kubernetesObject: LEVEL_0_3,
    attempt: LEVEL_0_4,
    problem: LEVEL_0_5,
  },
  actions: { create: 1, update: 1, delete: 1, 'patch-task': 1, 'report-task': 1, check: 1, switch: 3 },
  features,
};

type View = Pick<StateView, 'all'>;

/** The level of a cluster object; the base level before there is one. */
export function levelOf(cluster: Cluster | undefined): number {
  return cluster?.featureLevel ?? BASE_FEATURE_LEVEL;
}

/** The level in force. */
export function clusterLevel(view: View): number {
  const [cluster] = view.all('cluster');
  return levelOf(cluster);
}

export function clusterSupports(view: View, feature: FeatureName): boolean {
  return supports(clusterLevel(view), feature);
}

/** Every node that is, or may still become, a member of the Raft cluster: down ones and learners too. */
function managersOf(view: View): ClusterNode[] {
  return [...view.all('node')].filter((node) => node.manager !== undefined);
}

function managersBelow(view: View, level: number): string[] {
  return managersOf(view)
    .filter((node) => reportedLevel(node) < level)
    .map((node) => node.description.hostname || node.id);
}

/** The action that takes the cluster to the highest level that all managers support; none if it is there. */
export function planRaise(view: View, supported: number): Action[] {
  const current = clusterLevel(view);
  if (current >= supported) return [];
  const level = Math.min(supported, ...managersOf(view).map(reportedLevel));
  return level > current ? [{ kind: 'raise-level', level }] : [];
}

function refusal(message: string): Refusal {
  return { kind: 'feature-level', message };
}

/** Why the cluster cannot rise to `level` now; null if it can. */
export function raiseRefusal(view: View, level: number): Refusal | null {
  const behind = managersBelow(view, level);
  if (behind.length === 0) return null;
  return refusal(`feature level ${level} is not supported by these managers: ${behind.join(', ')}`);
}

/** Why a node cannot be written as `after`; null if it can. `before` is undefined for a node that joins. */
export function admissionRefusal(
  view: View,
  before: ClusterNode | undefined,
  after: ClusterNode,
): Refusal | null {
  if (after.manager === undefined || before?.manager !== undefined) return null;
  const level = clusterLevel(view);
  if (reportedLevel(after) >= level) return null;
  return refusal(
    `node ${after.description.hostname} cannot become a manager: the cluster is at feature level ${level}, and the node's swarmd supports only level ${reportedLevel(after)}; upgrade swarmd on that node first`,
  );
}

/** Why the cluster object cannot be written as `after`; null if it can. */
export function rewriteRefusal(view: View, after: Cluster): Refusal | null {
  const level = clusterLevel(view);
  if (levelOf(after) === level) return null;
  return refusal(`an update of the cluster cannot change its feature level (${level})`);
}

/** Why these actions cannot be proposed at the cluster's level; null if they can. */
export function proposalRefusal(view: View, actions: readonly Action[], table: FeatureTable): Refusal | null {
  // A new cluster's first entry creates the cluster object, and may use what its level allows.
  const [cluster = createdCluster(actions)] = view.all('cluster');
  const current = levelOf(cluster);
  if (current >= table.supported) return null;
  for (const action of actions) {
    const need = needsOf(action, table).find(({ level }) => level > current);
    if (need !== undefined) return refusal(needText(view, need, current));
  }
  return null;
}

/** Throws FAILED_PRECONDITION, naming the managers to upgrade, unless the cluster has `level`. */
export function requireLevel(view: View, level: number, name: string): void {
  const current = clusterLevel(view);
  if (level > current)
    throw new SwarmdError('FAILED_PRECONDITION', needText(view, { name, level }, current), {
      details: { featureLevel: level },
    });
}

type Need = Pick<Feature, 'name' | 'level'>;

function needText(view: View, { name, level }: Need, current: number): string {
  const behind = managersBelow(view, level);
  const advice =
    behind.length === 0
      ? 'all managers support it and the level is being raised; try again'
      : `upgrade or remove these managers first: ${behind.join(', ')}`;
  return `${name} needs feature level ${level}, and the cluster is at level ${current}; ${advice}`;
}

function createdCluster(actions: readonly Action[]): Cluster | undefined {
  for (const action of actions)
    if (action.kind === 'create' && action.table === 'cluster') return action.object;
  return undefined;
}

function needsOf(action: Action, table: FeatureTable): Need[] {
  if (action.kind === 'raise-level') return [];
  const staged = action.kind === 'create' && action.table === 'chunk' ? action.object.actions : [];
  return [
    ...('table' in action
      ? [{ name: `object kind "${action.table}"`, level: table.tables[action.table] }]
      : []),
    { name: `action "${action.kind}"`, level: table.actions[action.kind] },
    ...table.features.filter((feature) => feature.isUsedBy(action)),
    ...staged.flatMap((one) => needsOf(one as Action, table)),
  ];
}

/** Throws FAILED_PRECONDITION if a state at `level` is beyond this program. */
export function rejectNewerLevel(level: number, supported: number): void {
  if (level <= supported) return;
  throw newerDataError(
    'the cluster state',
    `feature level ${level}; this swarmd supports up to level ${supported}`,
  );
}

/** Stacks that have Compose's meaning, and what the nodes hold of their data (ADR 97). */
import type { ClusterNode, Task } from '../objects.ts';
import type { DataUse } from './objects.ts';
import type { Annotations, ServiceSpec } from '../spec.ts';
import { type FeatureName, nodeSupports, supports } from '../../base/feature-level.ts';
import type { Directory } from '../volumes/home.ts';
import type { Whereabouts } from '../volumes/whereabouts.ts';

/** Marks a service that `up` deployed. It is a label of the service, so adding it replaces no task. */
export const PROJECT_LABEL = 'swarmd.project';

/** Whether the object belongs to a project. To learn how it behaves, ask `traitsOf` for a trait. */
export function isOfProject({ labels }: Pick<Annotations, 'labels'>): boolean {
  return labels[PROJECT_LABEL] === 'true';
}

/** The target of a rollback from `current`. Without the label, its tasks would start on empty anonymous volumes. */
export function keepInProject(target: ServiceSpec, current: ServiceSpec): ServiceSpec {
  return isOfProject(current) && !isOfProject(target)
    ? { ...target, labels: { ...target.labels, [PROJECT_LABEL]: 'true' } }
    : target;
}

/** Whether the node's version is too old to give a task Compose's meaning. */
export function predatesProjects(node: ClusterNode): boolean {
  return !nodeSupports(node, 'projects');
}

/** Whether a cluster at `clusterLevel` has `level` on its managers and on all nodes that are ready. */
export function isUpgradedTo(
  feature: FeatureName,
  clusterLevel: number,
  nodes: readonly ClusterNode[],
): boolean {
  const isOlder = (node: ClusterNode): boolean =>
    node.status.state === 'ready' && !nodeSupports(node, feature);
  return supports(clusterLevel, feature) && !nodes.some(isOlder);
}

/** The id of the node that the service prefers by default, and not because its file says so. */
export const HOME_LABEL = 'swarmd.preferred-node';

/** `UID:GID:UMASK` of the checkout that first sent the project's files. */
export const SENT_OWNER_LABEL = 'swarmd.sent-owner';

/** How the constraint starts that keeps a service on one node. */
export const PIN = 'node.id==';

export function pinsOf({ task }: ServiceSpec): string[] {
  return task.placement.constraints.flatMap((one) => (one.startsWith(PIN) ? one.slice(PIN.length) : []));
}

export function isPinnedTo({ placement }: ServiceSpec['task'], nodeId: string): boolean {
  return placement.constraints.includes(PIN + nodeId);
}

/** The spec with other nodes in its pins; the same object if none changes. */
export function withPins(spec: ServiceSpec['task'], nodeFor: (id: string) => string): ServiceSpec['task'] {
  const { placement } = spec;
  const constraints = placement.constraints.map((one) =>
    one.startsWith(PIN) ? PIN + nodeFor(one.slice(PIN.length)) : one,
  );
  return constraints.every((one, index) => one === placement.constraints[index])
    ? spec
    : { ...spec, placement: { ...placement, constraints } };
}

/**
 * How a service gets back to the data that a change leaves on `hostnames`. Once the change has succeeded,
 * undoing it is not enough: the task stays where it is, since it may have written newer data there.
 */
export function returnAdvice(hostnames: readonly string[], replicas: number): string {
  const isOne = hostnames.length === 1;
  const constraint = `node.hostname==${isOne ? hostnames[0] : 'NODE'}`;
  return (
    `to use ${isOne ? 'them' : 'those of one node'} again, undo this change and add the constraint ` +
    `${constraint} under deploy.placement.constraints` +
    (replicas > 1 ? ', which moves all replicas there' : '')
  );
}

/** Unlike `volume abandon`, this also works for anonymous volumes that have no record. */
export const LEAVE_ANONYMOUS_ADVICE =
  'to start empty and lose the data in its anonymous volumes, set the volume affinity to preferred';

const ANONYMOUS_VOLUME = /^(swarmd-anonymous-([^-]+)-\d+)-[0-9a-f]+$/;

/** How the names of a slot's anonymous volumes start. A digest of the target follows. */
export function anonymousPrefix({ serviceId, slot }: Pick<Task, 'serviceId' | 'slot'>): string {
  return `swarmd-anonymous-${serviceId}-${slot}`;
}

/** The digits of a target's digest. Those of the spec's `volumeGeneration` follow, if it has one. */
export const TARGET_DIGEST_LENGTH = 12;

export function generationSuffix({ volumeGeneration }: ServiceSpec['task']): string {
  return volumeGeneration?.toString(16) ?? '';
}

/** Whether it is an anonymous volume that tasks of this spec do not mount, as after `up -V`. */
export function isOfOtherGeneration(name: string, spec: ServiceSpec['task']): boolean {
  const prefix = parseAnonymous(name)?.prefix;
  return (
    prefix !== undefined && name.slice(prefix.length + 1 + TARGET_DIGEST_LENGTH) !== generationSuffix(spec)
  );
}

/** Whether it is an anonymous volume of the task's slot and generation. */
export function isAnonymousOf(name: string, task: Pick<Task, 'serviceId' | 'slot' | 'spec'>): boolean {
  return parseAnonymous(name)?.prefix === anonymousPrefix(task) && !isOfOtherGeneration(name, task.spec);
}

/** The service of an {@link anonymousPrefix}; null for any other name. */
export function serviceOfPrefix(name: string): string | null {
  return /^swarmd-anonymous-([^-]+)-\d+$/.exec(name)?.[1] ?? null;
}

/** Matches the anonymous volumes of one service, or of all. */
export function anonymousPattern(serviceId = '*'): string {
  return `swarmd-anonymous-${serviceId}-*`;
}

/** Null for the name of any other volume. */
export function parseAnonymous(name: string): { readonly prefix: string; readonly serviceId: string } | null {
  const [, prefix, serviceId = ''] = ANONYMOUS_VOLUME.exec(name) ?? [];
  return prefix === undefined ? null : { prefix, serviceId };
}

/** The leader's calls to a node. */
export const INVENTORY_METHOD = 'worker.inventory';
export const REMOVE_VOLUME_METHOD = 'worker.remove-volume';
/** With `{ name }`. The result is whether the directory was lost or moved. Since feature level 10. */
export const ABANDON_DIRECTORY_METHOD = 'worker.abandon-directory';
/** With a {@link NewDirectory}. The result is whether the node has created it. Since feature level 10. */
export const CREATE_DIRECTORY_METHOD = 'worker.create-directory';

export interface NewDirectory {
  readonly stack: string;
  /** Absent if the stack is not deployed. */
  readonly stackCreatedAt?: number;
  readonly path: string;
}

/** The most volumes, and the most images, that one query names. */
export const INVENTORY_NAMES_MAX = 2_000;

export interface InventoryQuery {
  readonly stack: string;
  /** Wanted in addition to the volumes that were created for the stack. */
  readonly volumes: readonly string[];
  readonly images: readonly string[];
  /** Paths to compare with the project's files. Only an admin gets an answer. Since feature level 9. */
  readonly trees?: readonly TreeQuery[];
  /** Marks of the checkout that is about to deploy the stack. Since feature level 10. */
  readonly checkout?: readonly string[];
  /** Host paths, to learn which are missing or empty. Only an admin gets an answer. Since feature level 10. */
  readonly hostPaths?: readonly string[];
}

export const CHECKOUT_MARKS_MAX = 32;

/** Another stack that the query's checkout has deployed, or may have. */
export interface EarlierProject {
  readonly stack: string;
  readonly isDeployed: boolean;
  /** Its checkout is unknown, because its last `up` was below feature level 10. */
  readonly isGuess?: true;
  /** Its volumes, each with the service that used it. A directory has a `path`. */
  readonly data: readonly { readonly name: string; readonly service: string; readonly path?: string }[];
}

export const TREES_MAX = 100;
export const TREE_NAMES_MAX = 5_000;

export interface TreeQuery {
  /** One of the node's `boundPaths`. */
  readonly path: string;
  /** The names in it that do not count. */
  readonly skipped: readonly string[];
  readonly digest: string;
  /** The path also matches if it has only these files, as git has checked them out. Since feature level 10. */
  readonly names?: readonly string[];
}

export interface SameTree {
  readonly path: string;
  readonly uid: number;
  readonly gid: number;
}

/** A volume on one node. */
export interface HeldVolume {
  readonly name: string;
  readonly isLocal: boolean;
  /** The stack or Compose project that it was created for; '' if none. */
  readonly owner: string;
  /** Whether Docker Compose created it. Unrelated projects on two machines can have one name. */
  readonly isOfCompose: boolean;
  /** For an anonymous volume of the stack, the id of its service; otherwise ''. */
  readonly anonymousOf: string;
  /** The running containers outside the stack that can write to it. */
  readonly writers: readonly { readonly name: string; readonly isTask: boolean }[];
}

/** Why the stack may not delete the volume; null if it may. One without an owner goes by its name. */
export function foreignReason(stack: string, { name, owner, anonymousOf }: HeldVolume): string | null {
  if (owner !== '') return owner === stack ? null : `it was created for ${owner}`;
  return anonymousOf !== '' || name.startsWith(`${stack}_`) ? null : `it was not created for ${stack}`;
}

/** What an image's name means on one node. */
export interface HeldImage {
  readonly name: string;
  /** Whether it was built, loaded or tagged there, and not pulled. */
  readonly isLocal: boolean;
  /** The engine cannot tell, so `isLocal` is false. Only a registry knows whether it has the image. */
  readonly isOriginUnknown?: boolean;
  /** Whether it declares a `VOLUME`. */
  readonly hasVolumes?: boolean;
  readonly architecture: string;
  /** A digest of its layers, command and variables. Ids differ between image stores. */
  readonly content: string;
  /** When it was built or last tagged, by that node's clock. */
  readonly changedAt: number;
  /** Its tags as a cluster image. */
  readonly clusterTags: readonly string[];
  /** Its digests in the registry that its name refers to. */
  readonly digests?: readonly string[];
}

/** What a stack last ran on a node for a tag. */
export interface UsedImage {
  /** The tag with a digest. */
  readonly image: string;
  /** By that node's clock. */
  readonly usedAt: number;
  /** Whether the engine still has it. */
  readonly isHeld: boolean;
}

/** How a service last had a volume, a directory or a host path. */
export interface FormerUse {
  readonly service: string;
  readonly name: string;
  readonly use: DataUse;
}

export interface HostUses {
  readonly service: string;
  /** Of the service's last task on the node, by the leader's clock. */
  readonly createdAt: number;
  readonly paths: readonly Omit<FormerUse, 'service'>[];
}

/** What a node's engine has. */
export interface EngineInventory {
  readonly volumes: readonly HeldVolume[];
  readonly images: readonly HeldImage[];
  readonly usedImages?: readonly UsedImage[];
  /** The ids of the stack's containers whose image or bound files have been replaced. Absent before 0.4. */
  readonly outdatedContainers?: readonly string[];
  /** The IPv4 addresses of the stack's running containers, with their prefix lengths. */
  readonly addresses: readonly string[];
  /** Whether Docker Compose runs a project of the stack's name. */
  readonly runsCompose: boolean;
  /** The paths that the project's tasks could ever write there, or its Compose containers can, unless they are empty or gone. */
  readonly boundPaths?: readonly string[];
  /** How the stack's services last had their host paths, unless those are empty or gone. */
  readonly hostUses?: readonly HostUses[];
  /** The `hostPaths` of the query that are missing or empty. */
  readonly vacantPaths?: readonly string[];
  /** The `trees` of the query that have their digest. */
  readonly sameTrees?: readonly SameTree[];
  /** Where the node keeps sent files that a service wrote during or after their replacement. */
  readonly lateWrites?: readonly string[];
  /** The stack's bound data that is lost, or not at its path. */
  readonly misplaced?: readonly Whereabouts[];
  /** Those of `volumes`, their devices, `boundPaths`, `hostUses` and the found directories that hold the files of a database server. */
  readonly databases?: readonly string[];
}

export interface NodeInventory extends EngineInventory {
  readonly nodeId: string;
  readonly hostname: string;
  /** False if the node did not answer. Only the names of its volumes are known then, from its last report. */
  readonly isCurrent: boolean;
}

/** A directory that a project has, or had before `down`. */
export interface KnownDirectory {
  readonly directory: Directory;
  /** The node that has its data. It may have been removed. */
  readonly nodeId: string;
  /** Whether swarmd has ever taken the data to another node. */
  readonly hasMoved: boolean;
}

export interface StackInventory {
  /** Set if one deployment could exceed the cluster's limit for secrets and configs. */
  readonly isShortOfRoom?: true;
  readonly directories?: readonly KnownDirectory[];
  /** Only for a stack that is not deployed. */
  readonly earlierProjects?: readonly EarlierProject[];
  /** The volumes of the query that the caller may know about. */
  readonly searched: readonly string[];
  readonly nodes: readonly NodeInventory[];
  /** Where the scheduler expects the data of each slot. */
  readonly records: readonly {
    readonly name: string;
    readonly nodeId: string;
    readonly service: string;
    readonly slot: number;
    /** Whether that service no longer exists. */
    readonly isOrphaned: boolean;
    /** It is a global service's, and so draws no task to its node. */
    readonly isPerNode?: true;
  }[];
  /** How the stack's removed services had their data. */
  readonly formerUses?: readonly FormerUse[];
  /** The volumes that a service outside the stack mounts. */
  readonly shared: readonly string[];
}

/** What is known of a node that cannot be asked. */
export function reportedInventory(
  { id, description }: Pick<ClusterNode, 'id' | 'description'>,
  names: readonly string[],
): NodeInventory {
  const { local = [], other = [] } = description.volumes ?? {};
  const volumes = names
    .filter((name) => local.includes(name) || other.includes(name))
    .map((name) => ({
      name,
      isLocal: local.includes(name),
      owner: '',
      isOfCompose: false,
      anonymousOf: parseAnonymous(name)?.serviceId ?? '',
      writers: [],
    }));
  return {
    nodeId: id,
    hostname: description.hostname,
    isCurrent: false,
    volumes,
    images: [],
    addresses: [],
    runsCompose: false,
  };
}

/** Kubernetes manifests on their way to the managers, which store their objects and derive the services (ADR 117). */
import { deepEqual } from '../../base/deep-equal.ts';
import type { ObjectName } from '../kubernetes/objects.ts';
import type { Platform } from '../objects.ts';
import { containersOf } from '../pod.ts';
import type { ServiceSpec } from '../spec.ts';
import type { VolumePolicy } from '../volumes/policy.ts';

/** Where a value is in its file: the line of its key, if it has one. */
export type Lines =
  | number
  | {
      readonly line: number;
      /** Where the value starts, if not there. */
      readonly valueLine?: number | undefined;
      /** By key or index. */
      readonly members?: Readonly<Record<string, Lines>> | undefined;
      /** The line of an earlier, different value of its key. */
      readonly replacesLine?: number | undefined;
      readonly tag?: string | undefined;
    };

/** One document of a file: an object, or a list of them. */
export interface GivenDocument {
  readonly document: unknown;
  /** For messages. */
  readonly file: string;
  readonly lines: Lines;
  /** Its file is the output of `helm template`. */
  readonly isFromChart?: boolean | undefined;
}

/** What a client has settled for one workload, beside its document. */
export interface WorkloadChoice extends ObjectName {
  /** The pinned image for each image that it names, and the platforms that they have in common. */
  readonly images?: Readonly<Record<string, string>> | undefined;
  readonly platforms?: readonly Platform[] | undefined;
  /** Replaces the number in the files. */
  readonly replicas?: number | undefined;
  /** It stays as it is stored. */
  readonly isSkipped?: boolean | undefined;
}

export interface StackManifests {
  readonly documents: readonly GivenDocument[];
  readonly workloads?: readonly WorkloadChoice[] | undefined;
  /** The Secrets that take their new values even though Helm rendered them and a workload with a volume uses them. */
  readonly changeSecrets?: readonly string[] | undefined;
}

/** Something that a file asks for and does not get. */
export interface ManifestWarning {
  readonly file: string;
  readonly line: number;
  readonly key: string;
  readonly message: string;
  /** Only a note: nothing that the setting promises is missing. */
  readonly isNotApplicable?: true;
}

export interface ManifestChange extends ObjectName {
  /** `adopt`: it is stored for the first time, in a stack that was deployed without its objects. */
  readonly action: 'create' | 'update' | 'remove' | 'adopt';
  readonly service?: string;
}

/** What the managers make of manifests. */
export interface ManifestsOutcome {
  /** The stored objects that change. */
  readonly changes: readonly ManifestChange[];
  /** The objects of the files that have a service. Its references are names. */
  readonly workloads: readonly (ObjectName & { readonly spec: ServiceSpec })[];
  /** The next policies of existing claims, where they change. */
  readonly claimPolicies?: readonly VolumePolicy[];
  readonly warnings: readonly ManifestWarning[];
}

/** Manifests whose services are known from a first plan. */
export interface PlannedManifests extends Pick<ManifestsOutcome, 'workloads' | 'claimPolicies'> {
  readonly given: StackManifests;
}

/** The manifests with what a client has made of their services: `chosen` are pinned, and may be scaled or left out. */
export function withChoices(
  { given, workloads }: PlannedManifests,
  chosen: readonly ServiceSpec[],
): StackManifests {
  const byName = new Map(chosen.map((spec) => [spec.name, spec]));
  const choices = workloads.map(({ spec: { name, mode, task }, ...object }): WorkloadChoice => {
    const next = byName.get(name);
    if (next === undefined) return { ...object, isSkipped: true };
    const pinned = containersOf(next.task);
    const { platforms } = next.task.placement;
    const images = containersOf(task)
      .map(({ image }, index) => [image, pinned[index]?.image ?? image] as const)
      .filter(([image, pin]) => pin !== image || platforms.length > 0);
    return {
      ...object,
      ...(images.length > 0 && { images: Object.fromEntries(images) }),
      ...(platforms.length > task.placement.platforms.length && { platforms }),
      ...(next.mode.kind === 'replicated' && !deepEqual(next.mode, mode) && { replicas: next.mode.replicas }),
    };
  });
  return { ...given, workloads: choices };
}

/** A stored object, as `stack.inspect` lists it. */
export interface ManifestSummary extends ObjectName {
  readonly isFromFiles: boolean;
  readonly service?: string;
  /** What it waits for. */
  readonly pending?: readonly string[];
}

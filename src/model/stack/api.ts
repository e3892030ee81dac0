/** The API methods of stacks. */
import type { SourceView } from '../follow/source.ts';
import type { StackDefinition, StackObjectKind, StackPackage } from './definition.ts';
import type { ManifestsOutcome, ManifestSummary, StackManifests } from './manifests.ts';
import type { DeployedFrom, RevisionCause, Stack } from './objects.ts';

/** The state to take a stack to. Exactly one of `definition`, `revision` and `manifests` is set. */
export interface StackTarget {
  /** The stack's name. */
  readonly stack: string;
  readonly definition: StackDefinition | null;
  /** An earlier revision to return to. Services that it does not have are removed. */
  readonly revision: number | null;
  /** Kubernetes objects to store beside those that the stack has. Its services are derived from all of them. */
  readonly manifests?: StackManifests;
  /** Removes the services and objects that the files do not have, and unused versions of secrets and configs. */
  readonly prune: boolean;
  /** Also runs again the services whose tasks have ended for good, and resumes paused updates. */
  readonly retry?: boolean;
  /** With `retry`: the names of the services that this deployment does not wait for. */
  readonly skipDependencies?: readonly string[];
  /** The services that `restart` in their dependencies does not restart after this deployment. */
  readonly skipDependants?: readonly string[];
  /** Marks of the checkout that has the files, if they gave the stack its name. Since feature level 10. */
  readonly checkout?: readonly string[];
  /** Stored with the stack, for the next `up` to compare. Since feature level 10. */
  readonly deployedFrom?: DeployedFrom;
  /** It deploys only what a `compose run` needs, so no rollback returns to its revision. Since feature level 10. */
  readonly isForRun?: boolean;
}

/** One changed setting. An absent value was not set, or is not set any more. */
export interface FieldChange {
  /** The path in the spec: `task.container.image`. Variables and labels end with their name. */
  readonly path: readonly string[];
  readonly old?: unknown;
  readonly new?: unknown;
  /** The values are secret, and left out. */
  readonly masked?: true;
}

export interface ObjectChange {
  readonly kind: StackObjectKind;
  readonly name: string;
  readonly action: 'create' | 'update' | 'remove' | 'keep';
  /** Absent for an object that a plan has yet to create. */
  readonly id?: string;
  readonly fields: readonly FieldChange[];
  /** Services only: the tasks (`shop_web.2`) that the deployment replaces, stops or runs again, also after a dependency's update. */
  readonly restarts?: readonly string[];
  /** Services only: the tasks that keep running, and whose files change in place. */
  readonly rewrites?: readonly string[];
}

/** What a deployment changes. */
export interface StackChanges {
  readonly stack: string;
  /** The current revision; 0 if there is none. */
  readonly revision: number;
  /** Identifies the target together with the state that it was compared with. */
  readonly digest: string;
  readonly changes: readonly ObjectChange[];
  readonly warnings: readonly string[];
  /** Of a removal, whose warnings are of what it could not remove: what the data that stays has lost. */
  readonly notes?: readonly string[];
  /** Of an applied deployment, since 0.5.0: the `specVersion` with which it left each of its services, by name. */
  readonly specVersions?: Readonly<Record<string, number>>;
  /** Set if the target has manifests. */
  readonly manifests?: ManifestsOutcome;
}

export interface RevisionSummary {
  readonly number: number;
  /** Wall-clock milliseconds. */
  readonly at: number;
  readonly cause: RevisionCause;
  readonly note: string;
  readonly services: number;
  /** `compose run` made it, so no rollback returns to it. */
  readonly isForRun?: true;
  readonly package?: Pick<StackPackage, 'name' | 'version'>;
  /** Set on the current revision if the release before it has failed. */
  readonly lastWorking?: LastWorking;
}

export interface LastWorking {
  /** The last revision in which the services worked. */
  readonly revision: number;
  /** The services whose update to the previous release did not succeed. */
  readonly services: readonly string[];
  /** A return to it would also change a service that has not failed, and that changes data or is not part of the current release. */
  readonly hasOtherChanges: boolean;
}

/** A stack with its objects. One that has no revision yet, such as one of `docker stack deploy`, has `revision` 0. */
export interface StackView extends Stack {
  /** The names of its objects. */
  readonly objects: Readonly<Record<`${StackObjectKind}s`, readonly string[]>>;
  /** Its stored Kubernetes objects, if it has any. A list leaves them out. */
  readonly manifests?: readonly ManifestSummary[];
  /** The services that differ from the current revision, for example after `service update`. */
  readonly drifted: readonly string[];
  /** The git repository that it follows. */
  readonly source?: SourceView;
  readonly package?: Pick<StackPackage, 'name' | 'version'>;
}

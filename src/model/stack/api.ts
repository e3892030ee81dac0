/** The API methods of stacks. */
import type { Forecast } from '../forecast.ts';
import type { AtTime } from '../history/at-time.ts';
import type { SourceView } from '../follow/source.ts';
import type { StackDefinition, StackObjectKind, StackPackage } from './definition.ts';
import type { RevisionCause, Stack, StackRevision } from './objects.ts';

/** The state to take a stack to. Exactly one of `definition` and `revision` is set. */
export interface StackTarget {
  /** The stack's name. */
  readonly stack: string;
  readonly definition: StackDefinition | null;
  /** An earlier revision to return to. Services that it does not have are removed. */
  readonly revision: number | null;
  /** Removes the services that the definition does not have, and unused versions of secrets and configs. */
  readonly prune: boolean;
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
}

export interface RevisionSummary {
  readonly number: number;
  /** Wall-clock milliseconds. */
  readonly at: number;
  readonly cause: RevisionCause;
  readonly note: string;
  readonly services: number;
  readonly package?: Pick<StackPackage, 'name' | 'version'>;
}

/** A stack with its objects. One that has no revision yet, such as one of `docker stack deploy`, has `revision` 0. */
export interface StackView extends Stack {
  /** The names of its objects. */
  readonly objects: Readonly<Record<`${StackObjectKind}s`, readonly string[]>>;
  /** The services that differ from the current revision, for example after `service update`. */
  readonly drifted: readonly string[];
  /** The git repository that it follows. */
  readonly source?: SourceView;
  readonly package?: Pick<StackPackage, 'name' | 'version'>;
}

export interface StackMethods {
  /** Compares the target with the cluster, and validates it as `stack.apply` would. Changes nothing. */
  'stack.plan': { params: StackTarget; result: StackChanges };
  /** Predicts where tasks would run after applying the target. Changes nothing. */
  'stack.forecast': { params: StackTarget; result: Forecast };
  /** Changes all objects or none, and records a revision if anything changed. The result has the new revision. */
  'stack.apply': {
    params: StackTarget & {
      /** The digest of a plan: the call fails with CONFLICT if the plan is no longer the same. Null skips the check. */
      digest: string | null;
      /** The revision on which the change is based, 0 for none: the call fails with CONFLICT if the stack is at another. */
      baseRevision?: number;
      /** Rolls the stack back if a service fails, or is not up after this time. */
      atomicTimeoutMs?: number;
      note?: string;
      /** `X-Registry-Auth` values by service name. */
      registryAuth?: Readonly<Record<string, string>>;
      once?: string;
    };
    result: StackChanges;
  };
  'stack.list': { params: AtTime; result: StackView[] };
  'stack.inspect': { params: { stack: string } & AtTime; result: StackView };
  /** Oldest first. */
  'stack.history': { params: { stack: string }; result: RevisionSummary[] };
  'stack.revision': { params: { stack: string; revision: number }; result: StackRevision };
  /** Removes the stack's objects and revisions. Volumes stay, as does whatever another stack uses. */
  'stack.remove': { params: { stack: string; once?: string }; result: StackChanges };
}

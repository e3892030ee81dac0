/** The replicated objects of stacks. Services, networks, secrets and configs belong to a stack by their label. */
import type { Meta } from '../meta.ts';
import type { StackDefinition } from './definition.ts';

export interface Stack {
  /** The stack's name. */
  readonly id: string;
  readonly meta: Meta;
  /** The number of the current revision. */
  readonly revision: number;
  /** Set by a deployment that is rolled back as a whole if one of its services fails. */
  readonly atomic?: AtomicDeployment;
}

export interface AtomicDeployment {
  readonly revision: number;
  readonly state: 'watching' | 'succeeded' | 'rolled-back' | 'rollback-failed';
  /** When services that are not up count as failed, by the leader's wall clock. */
  readonly deadline: number;
  /** Which service failed, and why. */
  readonly message: string;
}

/** Why a revision was made. `adopted` records the objects that the stack had before its first revision. */
export type RevisionCause = 'deploy' | 'rollback' | 'adopted';

/** One deployment of a stack. Revisions never change; the oldest are removed. */
export interface StackRevision {
  /** `STACK/NUMBER`. */
  readonly id: string;
  readonly meta: Meta;
  readonly stack: string;
  /** Starts at 1. */
  readonly number: number;
  readonly cause: RevisionCause;
  /** One line for the history, such as a commit or the reason for a rollback. */
  readonly note: string;
  /** Everything that the stack had after this deployment. No API method returns the payloads of its secrets. */
  readonly definition: StackDefinition;
}

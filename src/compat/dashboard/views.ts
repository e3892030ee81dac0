/** The data of the routes below `/api/`, from which the dashboard of 0.1.0 drew its pages. */
import type { ActionKind } from '../../dashboard/views.ts';
import type { Subject, Finding } from '../../problems/report/finding.ts';
import type { Severity } from '../../model/summary/api.ts';

export interface NodeRow {
  readonly id: string;
  readonly name: string;
  readonly severity: Severity;
  /** `ready`, `down for 3 minutes`, `ready, drained`. */
  readonly state: string;
  /** `leader`, `manager` or `worker`. */
  readonly role: string;
  readonly tasks: number;
  /** The reserved fraction of CPU (and, below, memory), from 0 to 1. */
  readonly cpu: number;
  readonly memory: number;
  /** `4 CPU, 8 GiB` */
  readonly size: string;
}

export interface ServiceRow {
  readonly id: string;
  readonly name: string;
  /** Empty if the service is not part of a stack. */
  readonly stack: string;
  readonly severity: Severity;
  /** Whether the service has tasks that no node accepts, and no more urgent problem. */
  readonly isUnschedulable: boolean;
  /** `running`, `starting`, `suspended`. */
  readonly state: string;
  /** `2/3` */
  readonly tasks: string;
  /** The image, or the command of a process. */
  readonly work: string;
  readonly ports: string;
  /** The time since its spec changed, formatted. */
  readonly changed: string;
  /** The limits and targets of an autoscaled service. */
  readonly scaling: string;
  /** The last and the next run of a job with a schedule. */
  readonly schedule: string;
}

export interface StackRow {
  readonly name: string;
  readonly severity: Severity;
  readonly services: number;
}

export interface Overview {
  /** `3 nodes, 9 services, 17 tasks running` */
  readonly size: string;
  /** Worst first. */
  readonly findings: readonly Finding[];
  readonly nodes: readonly NodeRow[];
  readonly stacks: readonly StackRow[];
  readonly services: readonly ServiceRow[];
}

export interface TaskRow {
  readonly id: string;
  readonly name: string;
  readonly service: Subject;
  /** Null if the task is not assigned. */
  readonly node: Subject | null;
  readonly severity: Severity;
  /** `running for 3 minutes` */
  readonly state: string;
  /** Why it is in that state, or what went wrong. */
  readonly reason: string;
}

/** How the scheduler evaluates a node for a service's next task. */
export interface NodeVerdict {
  readonly node: Subject;
  /** The node's rank; null if it is rejected. */
  readonly rank: number | null;
  readonly tasks: number;
  readonly verdict: string;
}

/** A label and its value. */
export type Fact = readonly [label: string, value: string];

export interface ServicePage {
  readonly row: ServiceRow;
  readonly findings: readonly Finding[];
  readonly tasks: readonly TaskRow[];
  /** Ended tasks, newest first. */
  readonly past: readonly TaskRow[];
  readonly verdicts: readonly NodeVerdict[];
  readonly facts: readonly Fact[];
  /** `NAME=value` entries, which may hold passwords. */
  readonly environment: readonly string[];
  readonly actions: readonly ActionOffer[];
}

export interface NodePage {
  readonly row: NodeRow;
  readonly findings: readonly Finding[];
  readonly tasks: readonly TaskRow[];
  readonly facts: readonly Fact[];
  readonly actions: readonly ActionOffer[];
}

/** The actions that the routes below `/api/action/` accept. */
export const actionKinds = ['scale', 'restart', 'rollback', 'run', 'drain', 'activate'] as const;

export interface ActionOffer {
  readonly kind: ActionKind;
  /** The button's text. */
  readonly label: string;
  /** `scale`: the number of tasks now. */
  readonly count?: number;
}

/** A response of the dashboard server. The client sends `seen` back to receive only changes. */
export interface Page<T> {
  readonly seen: string;
  readonly page: T;
}

/** Lines of one task's output, or a notice about what cannot be read. */
export interface LogPiece {
  /** Name of the task; '' for a notice. */
  readonly from: string;
  readonly lines: readonly { readonly atMs: number; readonly isError: boolean; readonly text: string }[];
}

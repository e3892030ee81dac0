/**
 * What the dashboard's pages show, as plain data: made by the command, drawn by the browser.
 *
 * Invariant: every text is for people, and may hold anything that tasks and users wrote. It is shown as text only.
 */

/**
 * How bad something is. `broken`: something that should run does not; `troubled`: it runs in part, or the next failure
 * breaks it; `notice`: somebody asked for it, or it passes; `fine`.
 */
export type Severity = 'broken' | 'troubled' | 'notice' | 'fine';

/** A page to go to. */
export interface Subject {
  readonly kind: 'service' | 'node';
  readonly id: string;
  readonly name: string;
}

/** Something that is not as it should be. */
export interface Finding {
  readonly tone: Exclude<Severity, 'fine'>;
  /** Whom it is about; empty: the cluster. Those with the same trouble are told together. */
  readonly subjects: readonly Subject[];
  /** Goes on after the subject's name: `runs 0 of 2 tasks`. */
  readonly what: string;
  /** The reason, in the words of whoever found it; may be empty. */
  readonly why: string;
  /** What to do; may be empty. */
  readonly help: string;
  /** The task whose failure is the reason, by the id of each subject that has one. */
  readonly failedTasks?: Readonly<Record<string, string>>;
}

export interface NodeRow {
  readonly id: string;
  readonly name: string;
  readonly tone: Severity;
  /** `ready`, `down for 3 minutes`, `ready, drained`. */
  readonly state: string;
  /** `leader`, `manager` or `worker`. */
  readonly role: string;
  readonly tasks: number;
  /** Shares of the node that are reserved, 0 to 1. */
  readonly processors: number;
  readonly memory: number;
  /** `4 CPU, 8 GiB` */
  readonly size: string;
}

export interface ServiceRow {
  readonly id: string;
  readonly name: string;
  /** '' for a service of no stack. */
  readonly stack: string;
  readonly tone: Severity;
  /** Whether the service has tasks that no node accepts, and no more urgent problem. */
  readonly isUnschedulable: boolean;
  /** `running`, `starting`, `suspended`. */
  readonly state: string;
  /** `2/3` */
  readonly tasks: string;
  /** The image, or the command of a process. */
  readonly work: string;
  readonly ports: string;
  /** Time since its settings changed, in words. */
  readonly changed: string;
  /** Bounds and targets of a service that finds its number of tasks. */
  readonly scaling: string;
  /** The last and the next run of a job with a schedule. */
  readonly schedule: string;
}

export interface StackRow {
  readonly name: string;
  readonly tone: Severity;
  readonly services: number;
}

/** The first page. */
export interface Overview {
  /** In words: `3 nodes, 9 services, 17 tasks`. */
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
  /** Null: it has no place. */
  readonly node: Subject | null;
  readonly tone: Severity;
  /** `running for 3 minutes` */
  readonly state: string;
  /** Why it is in that state, or what went wrong. */
  readonly reason: string;
}

/** How a node stands to the next task of a service. */
export interface NodeVerdict {
  readonly node: Subject;
  /** Place in the planner's order; null: it cannot take one. */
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

export const actionKinds = ['scale', 'restart', 'rollback', 'run', 'drain', 'activate'] as const;
/** Something that can be done about a service or a node. */
export type ActionKind = (typeof actionKinds)[number];

export interface ActionOffer {
  readonly kind: ActionKind;
  /** The button's text. */
  readonly label: string;
  /** `scale`: the number of tasks now. */
  readonly count?: number;
}

/** What somebody wants done. */
export interface ActionRequest {
  readonly kind: ActionKind;
  /** Of the service or node. */
  readonly id: string;
  /** `scale`: the number of tasks. */
  readonly count?: number;
  /** The version of the service that the wish was planned with. */
  readonly specVersion?: number;
  /** `run`: the run that goes on is ended. */
  readonly endsRun?: boolean;
}

/** What a wish would do, to be read before it is made. */
export interface Plan {
  readonly title: string;
  /** The text of the button that makes it. */
  readonly confirm: string;
  readonly effects: readonly string[];
  /** To be given back as it is. */
  readonly wish: ActionRequest;
}

/** An answer of the dashboard's server: `seen` is given back to hear of changes only. */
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

/** What the simulated workers of `npm run bench -- endpoints` know. Each process of the fleet loads it. */
import type { Observer } from '../lib/process-fleet.ts';
import { isUnwanted } from '../lib/simulated-worker.ts';

/** The ids of the records of each kind that belong to one network. */
export type NetworkRecords = Readonly<Record<(typeof KINDS)[number], readonly string[]>>;

export type Question =
  /** After `hold`, the workers report no task as running until `start`. */
  | { readonly kind: 'progress' | 'hold' | 'start' }
  | {
      readonly kind: 'audit';
      /** The networks of each node's tasks. */
      readonly nodes: ReadonlyMap<string, ReadonlySet<string>>;
      readonly networks: ReadonlyMap<string, NetworkRecords>;
    };

/** Sums over the workers of one process. */
export interface Totals {
  readonly tasks: number;
  /** Pairs of a node and a network on which it has a task. */
  readonly attachments: number;
  readonly endpoint: number;
  readonly service: number;
  readonly peer: number;
  /** Only in an audit: records that a node needs and lacks, and those that it has without need. */
  readonly missing: number;
  readonly needless: number;
}

const KINDS = ['endpoint', 'service', 'peer'] as const;

interface Knowledge extends Record<(typeof KINDS)[number], Set<string>> {
  /** The network of each task that should run. */
  readonly tasks: Map<string, string>;
}

const workers = new Map<string, Knowledge>();
let gate = Promise.withResolvers<void>();
gate.resolve();

function totalsOf(question: Question): Totals {
  const totals = { tasks: 0, attachments: 0, endpoint: 0, service: 0, peer: 0, missing: 0, needless: 0 };
  for (const [nodeId, known] of workers) {
    totals.tasks += known.tasks.size;
    totals.attachments += new Set(known.tasks.values()).size;
    for (const kind of KINDS) {
      totals[kind] += known[kind].size;
      if (question.kind !== 'audit') continue;
      const networks = [...(question.nodes.get(nodeId) ?? [])];
      const needed = new Set(networks.flatMap((id) => question.networks.get(id)?.[kind] ?? []));
      totals.missing += needed.difference(known[kind]).size;
      totals.needless += known[kind].difference(needed).size;
    }
  }
  return totals;
}

export const observer: Observer<Question, Totals> = {
  pretends: true,
  starts: () => gate.promise,
  onSession: (nodeId) =>
    workers.set(nodeId, { tasks: new Map(), endpoint: new Set(), service: new Set(), peer: new Set() }),
  onAssignments: ({ put, remove }, nodeId) => {
    const known = workers.get(nodeId);
    if (known === undefined) return;
    for (const { kind, id } of remove) {
      if (kind === 'task') known.tasks.delete(id);
      else if (kind === 'endpoint' || kind === 'service' || kind === 'peer') known[kind].delete(id);
    }
    for (const { kind, id, value } of put) {
      if (kind === 'endpoint' || kind === 'service' || kind === 'peer') known[kind].add(id);
      else if (kind === 'task' && isUnwanted(value)) known.tasks.delete(id);
      else if (kind === 'task') known.tasks.set(id, value.networks[0]?.networkId ?? '');
    }
  },
  answer: (question) => {
    if (question.kind === 'hold') gate = Promise.withResolvers();
    if (question.kind === 'start') gate.resolve();
    return totalsOf(question);
  },
};

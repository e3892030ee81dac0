/** What the workers of one process have seen, for phases.ts. They report each task as running at once. */
import {
  type NodeReport,
  parseSampleRequest,
  SAMPLE_METHOD,
  USAGE_WIDTH,
} from '../../src/model/samples/report.ts';
import type { Observer } from '../lib/process-fleet.ts';
import { isUnwanted } from '../lib/simulated-worker.ts';

export interface Counts {
  /** Workers that have received a complete set since the last reset. */
  readonly synced: number;
  /** Sessions opened since the last reset. */
  readonly sessions: number;
  /** Tasks that should run on these workers. */
  readonly tasks: number;
  /** Those of them that the workers first saw after the last reset. */
  readonly started: number;
  /** Records of any kind received since the last reset. */
  readonly records: number;
}

export type Question =
  | { readonly kind: 'count' | 'reset' }
  /** Workers that join from now on are spread over this many pools. */
  | { readonly kind: 'pools'; readonly pools: number };

const tasks = new Set<string>();
const synced = new Set<string>();
let pools = 1;
let sessions = 0;
let started = 0;
let records = 0;

/** The leader collects the usage of all tasks for its charts, which is part of its cost. */
function sample(params: unknown): NodeReport {
  const { length } = parseSampleRequest(params).taskIds;
  return { usage: Array<number>(length * USAGE_WIDTH).fill(1), routes: null, hasMoreRoutes: false };
}

export const observer: Observer<Question, Counts> = {
  pretends: true,
  resumes: true,
  describe: (index) => ({ networkRung: 'overlay', engineLabels: { pool: String(index % pools) } }),
  calls: { [SAMPLE_METHOD]: (params) => Promise.resolve(sample(params)) },
  onSession: () => sessions++,
  onAssignments({ type, more, put, remove }, nodeId) {
    records += put.length + remove.length;
    if (type === 'complete' && !more) synced.add(nodeId);
    for (const item of put) {
      if (item.kind !== 'task') continue;
      if (isUnwanted(item.value)) tasks.delete(item.id);
      else if (item.value.desiredState === 'running' && !tasks.has(item.id)) {
        tasks.add(item.id);
        started++;
      }
    }
    for (const { kind, id } of remove) if (kind === 'task') tasks.delete(id);
  },
  answer(question) {
    if (question.kind === 'pools') pools = question.pools;
    if (question.kind === 'reset') {
      synced.clear();
      sessions = started = records = 0;
    }
    return { synced: synced.size, sessions, tasks: tasks.size, started, records };
  },
};

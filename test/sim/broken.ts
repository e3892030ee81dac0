/**
 * Mutants: deliberate defects that the checks must find within a given number of seeds and events. Each is patched in
 * for one run and then restored.
 */
import { planners } from '../../src/manager/planning/forecast/planner-chain.ts';
import { DispatcherCore } from '../../src/manager/cluster/dispatcher/core/sessions.ts';
import { DispatcherServer } from '../../src/manager/cluster/dispatcher/server.ts';
import type { Planner } from '../../src/manager/state/planner.ts';
import type { StateView } from '../../src/manager/state/view.ts';
import { checkpointPieces, decodeCheckpoint } from '../../src/manager/state/codec.ts';
import { StoreStateMachine } from '../../src/manager/state/state-machine.ts';
import type { TableName, Tables } from '../../src/model/objects.ts';
import { taskStateRank } from '../../src/model/task-state.ts';
import { RaftLog } from '../../src/raft/core/log.ts';
import { RaftCore } from '../../src/raft/core/node.ts';
import { message } from '../../src/raft/core/types.ts';
import { RaftNode } from '../../src/raft/node.ts';
import type { Draws, FaultKind } from './draws.ts';
import { Job } from '../../src/manager/controllers/volumes/job.ts';
import { Store } from '../../src/manager/state/store.ts';
import type { Captured } from '../../src/model/volumes/steps.ts';

/** The search parameters for one defect. */
export interface Hunt {
  /** What is wrong. */
  readonly defect: string;
  readonly draws: Partial<Pick<Draws, 'managers' | 'workers' | 'faults'>>;
  readonly events: number;
  /** The defect must be found with one of the seeds 1 to `seedsMax`. */
  readonly seedsMax: number;
}

const crashes: readonly FaultKind[] = ['crash-manager', 'crash-at-commit', 'isolate'];

function hunt(
  defect: string,
  faults: readonly FaultKind[],
  seedsMax: number,
  options: { readonly workers?: number; readonly managers?: number; readonly events?: number } = {},
): Hunt {
  const { workers = 0, managers = 3, events = 5_000 } = options;
  return { defect, draws: { managers, workers, faults: new Set(faults) }, events, seedsMax };
}

export const hunts = {
  'vote-before-durable': hunt('a vote is sent before it is on disk', crashes, 40),
  'ack-before-durable': hunt('entries are acknowledged before they are on disk', crashes, 40),
  'commit-old-term': hunt('replicas are counted for entries of earlier terms (figure 8)', crashes, 40),
  'commit-undurable': hunt('a leader counts its own entry before it is on disk', crashes, 40),
  'vote-any-log': hunt('a vote is given to a candidate that lacks entries', [...crashes, 'partition'], 40),
  'stale-reads': hunt('a leader serves reads without confirming its leadership', ['pause', 'isolate'], 40),
  'two-changes': hunt(
    'a membership change is proposed while another is uncommitted',
    ['change-under-fire', 'replace-manager', 'demote-manager', 'isolate'],
    40,
    { managers: 5, workers: 2 },
  ),
  'forget-outcomes': hunt('a snapshot lacks the idempotency keys', crashes, 40),
  'old-snapshot': hunt('a snapshot holds the state of the one before it', crashes, 40),
  'trust-damaged-log': hunt('a log damaged in the middle is cut there and used', ['damage-disk'], 40),
  'over-commit': hunt('the scheduler believes every node to be twice as large', ['transfer'], 40, {
    workers: 1,
  }),
  'update-at-once': hunt(
    'the updater believes that every task it created is already running',
    ['task-dies'],
    40,
    {
      workers: 4,
    },
  ),
  'forget-removal': hunt('the dispatcher forgets tasks that are to stop', ['transfer'], 40, { workers: 2 }),
  'keep-stale': hunt('a node that resumes keeps what has changed meanwhile', crashes, 40, { workers: 2 }),
} as const satisfies Record<string, Hunt>;

/** Defects that only the mix finds, with the violation that each must cause. */
export const mixDefects = {
  'ignore-emptied': /^good copies: .* emptied/,
  'ignore-recreated': /^good copies: .* recreated/,
  'recover-without-data': /^recovery: .* starts on an empty/,
  'order-joins-by-time': /rejoined: /,
  'trust-restored-state': /^(data|never empty): .* starts on/,
} as const;

export type BrokenVariant = keyof typeof hunts | keyof typeof mixDefects;
export const brokenVariants = Object.keys({ ...hunts, ...mixDefects }) as readonly BrokenVariant[];

/** Replaces a method of a class until the run ends. */
function patch<T extends object, K extends keyof T & string>(
  prototype: T,
  method: K,
  replace: (old: T[K]) => T[K],
): () => void {
  const old = prototype[method];
  prototype[method] = replace(old);
  return () => {
    prototype[method] = old;
  };
}

/** Patches a defect into the code under test, and returns the undo function. Disk defects are in world/disk.ts. */
export function breakCode(broken: BrokenVariant | null): () => void {
  switch (broken) {
    case 'commit-old-term':
      return patch(RaftLog.prototype, 'commitIfTerm', () => commitAnyTerm);
    case 'commit-undurable':
      return patch(RaftCore.prototype, 'propose', (propose) => {
        return function (this: RaftCore, payloads) {
          const outcome = propose.call(this, payloads);
          const { config, term, log } = this.state;
          const index = log.lastIndex();
          if (outcome === 'ok')
            this.receive(message('append-response', config.id, { from: config.id, term, index }));
          return outcome;
        };
      });
    case 'vote-any-log':
      return patch(RaftLog.prototype, 'isAheadOf', () => () => false);
    case 'stale-reads':
      return patch(RaftNode.prototype, 'readIndex', (readIndex) => {
        return function (this: RaftNode, signal) {
          const { role, appliedIndex } = this.status();
          return role === 'leader' ? Promise.resolve(appliedIndex) : readIndex.call(this, signal);
        };
      });
    case 'two-changes': {
      const restore = patch(RaftCore.prototype, 'configChangeRefusal', () => () => null);
      const restoreProposing = patch(RaftCore.prototype, 'proposeConfigChange', (proposeConfigChange) => {
        return function (this: RaftCore, change) {
          Object.assign(this.state.config, { disableConfigValidation: true });
          return proposeConfigChange.call(this, change);
        };
      });
      return () => {
        restoreProposing();
        restore();
      };
    }
    default:
      return breakCluster(broken);
  }
}

function breakCluster(broken: BrokenVariant | null): () => void {
  switch (broken) {
    case 'forget-outcomes':
      return patch(StoreStateMachine.prototype, 'snapshot', (snapshot) => {
        return function (this: StoreStateMachine) {
          const contents = decodeCheckpoint(Buffer.concat([...snapshot.call(this)]));
          if (!contents.ok) throw new Error(contents.reason);
          return checkpointPieces({ ...contents.value, outcomes: [] });
        };
      });
    case 'old-snapshot':
      return patch(StoreStateMachine.prototype, 'snapshot', (snapshot) => {
        const last = new WeakMap<StoreStateMachine, readonly Uint8Array[]>();
        return function (this: StoreStateMachine) {
          const now = [...snapshot.call(this)];
          const before = last.get(this) ?? now;
          last.set(this, now);
          return before;
        };
      });
    case 'over-commit':
      return planWith('scheduler', 'node', (node) => ({
        ...node,
        description: {
          ...node.description,
          resources: { ...node.description.resources, nanoCpus: node.description.resources.nanoCpus * 2 },
        },
      }));
    case 'update-at-once':
      return planWith('updates', 'task', (task) =>
        task.update === undefined
          ? task
          : { ...task, update: { ...task.update, runningAt: task.meta.createdAt } },
      );
    case 'forget-removal':
      return patch(DispatcherServer.prototype, 'changed', (changed) => {
        return function (this: DispatcherServer, changes) {
          const kept = changes.filter(
            ({ table, after }) =>
              table !== 'task' ||
              (after !== null && taskStateRank[after.desiredState] <= taskStateRank.running),
          );
          changed.call(this, kept);
        };
      });
    case 'keep-stale':
      return patch(DispatcherCore.prototype, 'compare', (compare) => {
        return function (this: DispatcherCore, ...args) {
          return { ...compare.apply(this, args), dropped: [] };
        };
      });
    case 'ignore-emptied':
      return captureWith(({ sizeBytes, ...rest }) => ({ ...rest, sizeBytes: sizeBytes || 1 }));
    case 'ignore-recreated':
      return captureWith((one) => ({ ...one, createdAt: '' }));
    case 'trust-restored-state':
      // A recovery doubts no removed volume.
      return planWith('recovery', 'managedVolume', (volume) => ({ ...volume, removed: true }));
    case 'recover-without-data':
      return patch(Store.prototype, 'contents', (contents) => {
        return function (this: Store) {
          const { tables, ...rest } = contents.call(this);
          if (!tables.managedVolume.some((one) => one.awaitsRecovery)) return { ...rest, tables };
          return { ...rest, tables: { ...tables, managedVolume: [], volumeBackup: [], volume: [] } };
        };
      });
    default:
      return () => {};
  }
}

/** Has the leader misread what captures find. */
function captureWith(change: (found: Captured) => Captured): () => void {
  return patch(Job.prototype, 'step', (step) => {
    return async function (this: Job, ...args: Parameters<typeof step>) {
      const result = await step.apply(this, args);
      return result && 'captured' in result ? { ...result, captured: result.captured.map(change) } : result;
    } as typeof step;
  });
}

/** A leader that counts replicas for entries of earlier terms too: figure 8 of the Raft paper. */
function commitAnyTerm(this: RaftLog, index: number): boolean {
  if (index <= this.committed || index > this.lastIndex()) return false;
  this.commit(index);
  return true;
}

/** Gives one planner a distorted view of a table. */
function planWith<T extends TableName>(
  name: string,
  table: T,
  change: (object: Tables[T]) => Tables[T],
): () => void {
  const planner = planners.find((each) => each.name === name) as { plan: Planner } | undefined;
  if (planner === undefined) throw new Error(`there is no planner ${name}`);
  const { plan } = planner;
  planner.plan = (view, context) => plan(distorted(view, table, change), context);
  return () => {
    planner.plan = plan;
  };
}

function distorted<T extends TableName>(
  view: StateView,
  table: T,
  change: (object: Tables[T]) => Tables[T],
): StateView {
  const seen = <U extends TableName>(of: U, object: Tables[U]): Tables[U] =>
    (of as TableName) === table ? (change(object as Tables[T]) as Tables[U]) : object;
  const changed: StateView = {
    index: view.index,
    get: (of, id) => {
      const object = view.get(of, id);
      return object === undefined ? undefined : seen(of, object);
    },
    all: (of) => [...view.all(of)].map((object) => seen(of, object)),
    count: (of) => view.count(of),
    byName: (of, name) => {
      const object = view.byName(of, name);
      return object === undefined ? undefined : seen(of, object);
    },
    tasksOfService: (id) => [...view.tasksOfService(id)].map((task) => seen('task', task)),
    tasksOfNode: (id) => [...view.tasksOfNode(id)].map((task) => seen('task', task)),
    outcome: (key) => view.outcome(key),
    derived: (replace) => replace(changed),
  };
  return changed;
}

/**
 * Mutants: deliberate defects that the checks must find within a given number of seeds and events. Each is patched in
 * for one run and then restored.
 */
import { DispatcherCore } from '../../src/manager/cluster/dispatcher/core/sessions.ts';
import { DispatcherServer } from '../../src/manager/cluster/dispatcher/server.ts';
import { checkpointPieces, decodeCheckpoint } from '../../src/manager/state/codec.ts';
import { StoreStateMachine } from '../../src/manager/state/state-machine.ts';
import { taskStateRank } from '../../src/model/task-state.ts';
import { RaftLog } from '../../src/raft/core/log.ts';
import { RaftCore } from '../../src/raft/core/node.ts';
import { message } from '../../src/raft/core/types.ts';
import { RaftNode } from '../../src/raft/node.ts';
import type { Draws, FaultKind } from './draws.ts';
import { mutantNamed, mutants } from './mix/mutants/all.ts';
import { patch, planWith, together } from './patches.ts';
import { VoteGuard } from '../../src/raft/core/vote-guard.ts';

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
  'forget-removal': hunt('the dispatcher forgets tasks that are to stop', [], 40, {
    managers: 1,
    workers: 2,
    events: 2_000,
  }),
  'keep-stale': hunt('a node that resumes keeps what has changed meanwhile', crashes, 40, { workers: 2 }),
} as const satisfies Record<string, Hunt>;

export type BrokenVariant = keyof typeof hunts | keyof typeof mutants;
export const brokenVariants = Object.keys({ ...hunts, ...mutants }) as readonly BrokenVariant[];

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
      return together(
        patch(RaftLog.prototype, 'isAheadOf', () => () => false),
        patch(VoteGuard.prototype, 'admits', () => () => true),
      );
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
      return planWith(['scheduler'], {
        node: (node) => ({
          ...node,
          description: {
            ...node.description,
            resources: { ...node.description.resources, nanoCpus: node.description.resources.nanoCpus * 2 },
          },
        }),
      });
    case 'update-at-once':
      return planWith(['updates'], {
        task: (task) =>
          task.update === undefined
            ? task
            : { ...task, update: { ...task.update, runningAt: task.meta.createdAt } },
      });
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
    default:
      return mutantNamed(broken)?.patch() ?? (() => {});
  }
}

/** A leader that counts replicas for entries of earlier terms too: figure 8 of the Raft paper. */
function commitAnyTerm(this: RaftLog, index: number): boolean {
  if (index <= this.committed || index > this.lastIndex()) return false;
  this.commit(index);
  return true;
}

/** PURE: what the leader keeps of one node's session, and the differences that are that node's alone. */
import type { Liveness } from '../../../model/session/liveness.ts';
import type { NodeId, TaskId } from '../../../model/ids.ts';
import type { AssignmentItem } from '../../../model/session/messages.ts';
import type { StateView } from '../../state/view.ts';
import type { Part } from './broadcasts.ts';
import type { Silence } from './grace-period.ts';
import { fileChanges, sentFiles } from './assignments.ts';

const ownKinds = ['network', 'task'] as const;
export type OwnKind = (typeof ownKinds)[number];

export interface Session {
  readonly id: string;
  readonly nodeId: NodeId;
  /** @see SessionRequest.takesPeers */
  readonly takesPeers: boolean;
  contact: Liveness;
  isWatched: boolean;
  /** While its heartbeats may be keepalive bytes: how far apart they are, and by when the node sends the next. */
  keepalive: { readonly everyMs: number; readonly dueMs: number } | null;
  /** Managers are few, and a new leader must soon know whether the last one's node is lost: they are heard of often. */
  isManager: boolean;
  /** Time since then in which this leader itself did not run, and so could not hear the node. */
  excusedMs: number;
  grace: Silence['grace'];
  readonly dialsConcurrently: boolean;
  /** The time between heartbeats that the node was told. */
  heartbeatMs: number;
  sequence: number;
  /** Number of the last news to all nodes that it was sent. */
  told: number;
  /** Pending differences of its own by id; null value: remove. */
  readonly pending: Readonly<Record<OwnKind, Map<string, AssignmentItem | null>>>;
  /** Version of each secret, config and credential the node was sent, by `kind/id`. */
  files: ReadonlyMap<string, number>;
  /** Number of the last withdrawal it was sent. */
  withdrawal: number;
  /** Tasks of the node that no node routes to any more, to be told. */
  unrouted: TaskId[];
}

/** Whether something waits that only this node is to be told. */
export function hasOwnUpdates({ pending, unrouted }: Session): boolean {
  return pending.network.size + pending.task.size + unrouted.length > 0;
}

/** Takes the pending differences, with the files that its tasks need now. */
export function takePending(view: StateView, session: Session): Part {
  const files = session.pending.task.size > 0 ? sentFiles(view, session.nodeId) : session.files;
  const { put, remove } = fileChanges(view, session.files, files);
  session.files = files;
  for (const kind of ownKinds) {
    for (const [id, item] of session.pending[kind]) {
      if (item !== null) put.push(item);
      else remove.push({ kind, id });
    }
    session.pending[kind].clear();
  }
  return { put, remove };
}

/** The leader's state for one node's session, including the pending changes specific to that node. */
import { withPeersInside, withoutMembers } from '../../../../compat/dispatcher/assignments.ts';
import type { Liveness } from '../../../../model/session/liveness.ts';
import type { NodeId, TaskId } from '../../../../model/ids.ts';
import type { AssignmentItem, AssignmentMessage } from '../../../../model/session/messages.ts';
import type { StateView } from '../../../state/view.ts';
import type { Part } from './parts.ts';
import type { Silence } from './grace-period.ts';
import { fileChanges, sentFiles, type SentFiles } from './assignments.ts';
import { supports } from '../../../../base/feature-level.ts';
import { withOlderRoutes } from '../../../../compat/dispatcher/routes.ts';

const ownKinds = ['network', 'task', 'prepull', 'router', 'routedService', 'certificate'] as const;
export type OwnKind = (typeof ownKinds)[number];

export interface Session {
  readonly id: string;
  readonly nodeId: NodeId;
  /** @see SessionRequest.takesPeers */
  readonly takesPeers: boolean;
  /** The feature level of its swarmd. */
  readonly level: number;
  liveness: Liveness;
  hasKeepalive: boolean;
  /** The start of the silence in which its port was last probed. */
  probedMs?: number;
  /** While its heartbeats may be keepalive bytes: how far apart they are, and by when the node sends the next. */
  keepalive: { readonly everyMs: number; readonly dueMs: number } | null;
  /** Managers send every period: they are few, and a new leader must soon know if its predecessor is down. */
  isManager: boolean;
  /** Time since the last heartbeat during which the leader itself was stalled. */
  stalledMs: number;
  grace: Silence['grace'];
  readonly dialsConcurrently: boolean;
  /** The heartbeat period last sent to the node. */
  heartbeatMs: number;
  sequence: number;
  /** Something that its scopes depend on has changed since its last set. */
  mayHaveNewScopes: boolean;
  /** Unsent node-specific changes by id. Null is a removal. */
  readonly pending: Readonly<Record<OwnKind, Map<string, AssignmentItem | null>>>;
  /** The secrets, configs and credentials that the node was sent. */
  files: SentFiles;
  /** The last withdrawal version sent to the node. */
  withdrawal: number;
  /** The node's tasks that no node routes to any more, and that it has yet to be notified of. */
  unrouted: TaskId[];
}

export function nothingPending(): Session['pending'] {
  return {
    network: new Map(),
    task: new Map(),
    prepull: new Map(),
    router: new Map(),
    routedService: new Map(),
    certificate: new Map(),
  };
}

/** The messages in the form that the session's version of swarmd takes. */
export function convertedFor(
  view: StateView,
  { nodeId, takesPeers, level }: Pick<Session, 'nodeId' | 'takesPeers' | 'level'>,
  list: AssignmentMessage[],
): AssignmentMessage[] {
  const routed = supports(level, 'routerSettings')
    ? list
    : list.map((message) => withOlderRoutes(message, level));
  const known = supports(level, 'workloads') ? routed : routed.map(withoutMembers);
  return takesPeers ? known : known.map((message) => withPeersInside(view, nodeId, message));
}

/** Whether node-specific changes are pending. */
export function hasOwnUpdates({ pending, unrouted, mayHaveNewScopes }: Session): boolean {
  return mayHaveNewScopes || unrouted.length > 0 || ownKinds.some((kind) => pending[kind].size > 0);
}

/** Removes and returns the pending changes, with the files that the node's tasks now need. */
export function takePending(view: StateView, session: Session): Part {
  const { task, prepull } = session.pending;
  const files = task.size + prepull.size > 0 ? sentFiles(view, session.nodeId) : session.files;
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

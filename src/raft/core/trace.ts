/**
 * Trace events with the names and shapes of etcd-io/raft's TLA+ trace specification, so that a run can be checked
 * against it. Without a tracer, an event costs one comparison.
 *
 * Ids are decimal strings, `log` is the last index, and `conf` holds the incoming and the outgoing voters.
 * @see https://github.com/etcd-io/raft/tree/main/tla
 */
import type { ConfigChangeStep } from './membership.ts';
import type { ConfigState, Message, MessageType, Role } from './types.ts';

/** The event names. The last two are in the specification but never emitted: snapshots are traced as appends. */
export const traceNames = [
  'InitState',
  'BecomeCandidate',
  'BecomeFollower',
  'BecomeLeader',
  'Commit',
  'Replicate',
  'ChangeConf',
  'ApplyConfChange',
  'Ready',
  'SendAppendEntriesRequest',
  'ReceiveAppendEntriesRequest',
  'SendAppendEntriesResponse',
  'ReceiveAppendEntriesResponse',
  'SendRequestVoteRequest',
  'ReceiveRequestVoteRequest',
  'SendRequestVoteResponse',
  'ReceiveRequestVoteResponse',
  'SendSnapshot',
  'ReceiveSnapshot',
] as const;

export type TraceName = (typeof traceNames)[number];

export interface TraceMessage {
  readonly type: string;
  readonly term: number;
  readonly from: string;
  readonly to: string;
  readonly entries: number;
  readonly logTerm: number;
  readonly index: number;
  readonly commit: number;
  readonly vote: string;
  readonly reject: boolean;
  readonly rejectHint: number;
}

/** A configuration change that is proposed (`changes`) or taking effect (`newconf`, its voters). */
export interface TraceChange {
  readonly changes?: readonly { readonly nid: string; readonly action: string }[];
  readonly newconf?: readonly string[];
}

export interface TraceEvent {
  readonly name: TraceName;
  readonly nid: string;
  readonly state: { readonly term: number; readonly vote: string; readonly commit: number };
  readonly role: string;
  readonly log: number;
  readonly conf: readonly [readonly string[], readonly string[]];
  readonly msg?: TraceMessage;
  readonly prop?: { readonly cc?: TraceChange; readonly match?: number; readonly next?: number };
}

/** Receives events synchronously. */
export type Tracer = (event: TraceEvent) => void;

/** The part of a member's state that events describe. */
interface Traced {
  readonly config: { readonly id: number; readonly tracer: Tracer | null };
  readonly term: number;
  readonly vote: number;
  readonly role: Role;
  readonly membership: ConfigState;
  readonly log: { readonly committed: number; lastIndex(): number };
  readonly replicas: ReadonlyMap<number, { readonly matchIndex: number; readonly nextIndex: number }>;
}

const roles: Readonly<Record<Role, string>> = {
  follower: 'StateFollower',
  candidate: 'StateCandidate',
  leader: 'StateLeader',
  'pre-candidate': 'StatePreCandidate',
};

/** The traced message types and their names in the specification, which has no pre-votes. */
const messages: Partial<Record<MessageType, { readonly type: string; readonly what: string }>> = {
  append: { type: 'MsgApp', what: 'AppendEntriesRequest' },
  heartbeat: { type: 'MsgHeartbeat', what: 'AppendEntriesRequest' },
  snapshot: { type: 'MsgSnap', what: 'AppendEntriesRequest' },
  'append-response': { type: 'MsgAppResp', what: 'AppendEntriesResponse' },
  'heartbeat-response': { type: 'MsgHeartbeatResp', what: 'AppendEntriesResponse' },
  vote: { type: 'MsgVote', what: 'RequestVoteRequest' },
  'vote-response': { type: 'MsgVoteResp', what: 'RequestVoteResponse' },
};

const actions: Partial<Record<ConfigChangeStep['kind'], string>> = {
  'add-voter': 'AddNewServer',
  'add-learner': 'AddLearner',
  remove: 'RemoveServer',
};

function emit(member: Traced, name: TraceName, more: Pick<TraceEvent, 'msg' | 'prop'> = {}): void {
  const { config, membership, term, vote, log, role } = member;
  config.tracer?.({
    name,
    nid: String(config.id),
    state: { term, vote: String(vote), commit: log.committed },
    role: roles[role],
    log: log.lastIndex(),
    conf: [membership.voters.map(String), membership.votersOutgoing.map(String)],
    ...more,
  });
}

/** Traces a local event. */
export function trace(member: Traced, name: TraceName): void {
  if (member.config.tracer !== null) emit(member, name);
}

/** Traces a sent or received message. */
export function traceMessage(member: Traced, direction: 'Send' | 'Receive', message: Message): void {
  if (member.config.tracer === null) return;
  const known = messages[message.type];
  if (known === undefined) return;
  const { snapshot, term, from, to, commit, reject, rejectHint } = message;
  const isSnapshot = snapshot !== null;
  const msg: TraceMessage = {
    type: known.type,
    term,
    from: String(from),
    to: String(to),
    // A snapshot is traced as an append of everything it covers.
    entries: isSnapshot ? snapshot.index : message.entries.length,
    logTerm: isSnapshot ? 0 : message.logTerm,
    index: isSnapshot ? 0 : message.index,
    commit,
    vote: '0',
    reject,
    rejectHint,
  };
  const own = direction === 'Send' && message.type === 'append' ? member.replicas.get(from) : undefined;
  const prop = own === undefined ? {} : { prop: { match: own.matchIndex, next: own.nextIndex } };
  emit(member, `${direction}${known.what}` as TraceName, { msg, ...prop });
}

/** Traces a change that the leader is about to append. */
export function traceChange(member: Traced, steps: readonly ConfigChangeStep[]): void {
  if (member.config.tracer === null) return;
  const changes = steps.flatMap(({ kind, id }) => {
    const action = actions[kind];
    return action === undefined ? [] : [{ nid: String(id), action }];
  });
  if (changes.length > 0) emit(member, 'ChangeConf', { prop: { cc: { changes, newconf: [] } } });
}

/** Traces a configuration with these voters that is about to take effect. */
export function traceSwitch(member: Traced, voters: readonly number[]): void {
  if (member.config.tracer !== null)
    emit(member, 'ApplyConfChange', { prop: { cc: { newconf: voters.map(String) } } });
}

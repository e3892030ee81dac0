/** The events of nodes. */
import { chain, roughDuration } from '../../../../model/history/event.ts';
import type { ClusterNode } from '../../../../model/objects.ts';
import type { Labels } from '../../../../model/spec.ts';
import { announcedRestart } from '../../../../model/status/node-codes.ts';
import { type DownReason, hasJustReturned, isFlapping } from '../../../../model/status/node-status.ts';
import { changedKeys } from './spec-changes.ts';
import { brief, emit, type Entry, type Subject } from './entry.ts';
import { clusterSupports } from '../../../state/feature-levels.ts';
import { explainElection, explainSlowness, type Explanation } from '../../../../model/status/slowness.ts';

export function hostnameOf({ id, description }: ClusterNode): string {
  return description.hostname || id;
}

/** How a node went down: `node-3 silent for 3 s → down`. */
export function downText(name: string, { reason, silentMs }: DownReason): string {
  if (reason === 'Left') return `${name} left the cluster`;
  if (reason === 'Restored') return `${name} down since the cluster was restored`;
  if (silentMs === undefined) return `${name} down`;
  const silence = reason === 'RestartOverdue' ? 'not back from a restart after' : 'silent for';
  return chain(`${name} ${silence} ${roughDuration(silentMs)}`, 'down');
}

const availabilityActions = { active: 'activated', pause: 'paused', drain: 'drained' } as const;

const taintsOf = ({ spec: { taints = [] } }: ClusterNode): Labels =>
  Object.fromEntries(taints.map(({ key, value, effect }) => [`${key}:${effect}`, value]));

export function nodeEvents(entry: Entry, before: ClusterNode | null, after: ClusterNode | null): void {
  const node = after ?? before;
  if (node === null) return;
  const name = hostnameOf(node);
  const subject: Subject = { kind: 'node', objectId: node.id, name, nodeId: node.id, nodeName: name };
  const { role, availability, labels } = node.spec;
  if (before === null)
    emit(entry, subject, 'joined', `${name} joined as a ${role}`, { attributes: { role } });
  else if (after === null) emit(entry, subject, 'removed', `${name} removed`);
  else {
    if (before.status.state !== after.status.state) stateEvent(entry, subject, before, after);
    else if (isFlapping(before) && after.returnedAt === undefined)
      emit(entry, subject, 'down', `${name} stays down`, { alert: 'node-lost' });
    conditionEvents(entry, subject, before, after);
    slownessEvents(entry, subject, before, after);
    electionEvent(entry, subject, before, after);
    if (before.spec.availability !== availability)
      emit(entry, subject, availabilityActions[availability], `${name} ${availabilityActions[availability]}`);
    if (before.spec.role !== role) {
      const action = role === 'manager' ? 'promoted' : 'demoted';
      emit(entry, subject, action, `${name} ${action} to ${role}`);
    }
    const changes = Object.entries({
      labels: changedKeys(before.spec.labels, labels),
      taints: changedKeys(taintsOf(before), taintsOf(node)),
    }).flatMap(([what, keys]) => (keys.length === 0 ? [] : `${what} ${keys.join(' ')}`));
    if (changes.length > 0) emit(entry, subject, 'updated', `${name} updated: ${brief(changes.join(', '))}`);
  }
}

function conditionEvents(entry: Entry, subject: Subject, before: ClusterNode, after: ClusterNode): void {
  const [former = [], current = []] = [before.description.conditions, after.description.conditions];
  // The leader clears the mark once a dead overlay has outlasted the outage.
  const hasLasted =
    after.status.state === 'ready' && before.returnedAt !== undefined && after.returnedAt === undefined;
  for (const { type, reason, message, remedy = '', headline, mountPoint } of current) {
    const isOfLink = type === 'NetworkUnavailable';
    const isOfFlap = isOfLink && hasJustReturned(after, entry.at);
    const isKnown = former.some(
      (one) =>
        one.type === type && one.mountPoint === mountPoint && [reason, 'Exhausted'].includes(one.reason),
    );
    if (isKnown && !(isOfLink && hasLasted)) continue;
    // An older manager could not send a queued alert of this kind.
    const alert = clusterSupports(entry.view, 'nodeTransitions') && !isOfFlap ? 'node-unhealthy' : undefined;
    emit(
      entry,
      subject,
      'unhealthy',
      `${subject.name}: ${withRemedy({ message, remedy: remedy.replace(/^./, (first) => first.toUpperCase()) })}`,
      {
        attributes: {
          condition: type,
          reason,
          ...(headline && { headline: `${subject.name}: ${headline}` }),
        },
        alert,
      },
    );
  }
  for (const condition of new Set(former.map(({ type }) => type))) {
    if (current.every(({ type }) => type !== condition))
      emit(entry, subject, 'recovered', `${subject.name} recovered from ${condition}`, {
        attributes: { condition },
      });
  }
}

function withRemedy({ message, remedy }: Explanation): string {
  return remedy === '' ? message : `${message}. ${remedy}`;
}

function slownessEvents(entry: Entry, subject: Subject, before: ClusterNode, after: ClusterNode): void {
  for (const slowness of after.description.slowness ?? []) {
    const { kind, delayMs } = slowness;
    if (before.description.slowness?.some((one) => one.kind === kind && one.delayMs === delayMs)) continue;
    const text = `${subject.name}: ${withRemedy(explainSlowness(slowness))}`;
    emit(entry, subject, kind, text, { attributes: { delayMs: String(delayMs) } });
  }
}

/** Beyond this many elections of one node in an episode, only each doubling is an event. */
const ELECTIONS_LISTED = 4;

function electionEvent(entry: Entry, subject: Subject, before: ClusterNode, { election }: ClusterNode): void {
  if (election === undefined || election.term === before.election?.term) return;
  const { count, term, former } = election;
  if (count > ELECTIONS_LISTED && !Number.isInteger(Math.log2(count))) return;
  const attributes = { term: String(term), ...(former && { former }) };
  emit(entry, subject, 'elected', withRemedy(explainElection(subject.name, election)), { attributes });
}

function stateEvent(entry: Entry, subject: Subject, before: ClusterNode, after: ClusterNode): void {
  const { status } = after;
  const { name } = subject;
  const { state, reason, silentMs, message } = status;
  if (state === 'ready') {
    const { since, state: former } = before.status;
    const isBack = former !== 'unknown' && since !== undefined && since <= entry.at;
    emit(
      entry,
      subject,
      'ready',
      `${name} ready${isBack ? ` again after ${roughDuration(entry.at - since)}` : ''}`,
    );
  } else if (state === 'disconnected') {
    if (announcedRestart(status)) emit(entry, subject, 'restarting', `${name} restarting`);
    else emit(entry, subject, 'disconnected', `${name} disconnected: ${message}`);
  } else if (state === 'down' && reason === 'Left') emit(entry, subject, 'left', downText(name, status));
  else if (state === 'down') {
    const attributes = silentMs === undefined ? undefined : { silentMs: String(silentMs) };
    const who = after.spec.availability === 'drain' ? `drained node ${name}` : name;
    emit(entry, subject, 'down', downText(who, status), {
      attributes,
      // A node that has joined and never been ready may still be starting, and has nothing to lose.
      alert: isFlapping(after) || before.status.state === 'unknown' ? undefined : 'node-lost',
    });
  }
}

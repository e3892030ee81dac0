/** The events of one log entry, while they are derived. */
import { chain, type EventCause, type HistoryEvent } from '../../../../model/history/event.ts';
import type { Labels } from '../../../../model/meta.ts';
import { STACK_LABEL } from '../../../../model/objects.ts';
import type { StateView } from '../../../state/view.ts';

export interface Entry {
  /** The state after the entry. */
  readonly view: StateView;
  readonly index: number;
  readonly at: number;
  /** The caller who made the entry; undefined if swarmd did. */
  readonly by: string | undefined;
  /** The last lines of the tasks whose failure the entry reports, by task. */
  readonly outputs?: ReadonlyMap<string, readonly string[]> | undefined;
  readonly events: HistoryEvent[];
}

type Optional<T> = { readonly [K in keyof T]?: T[K] | undefined };

/** What an event is about. */
export type Subject = Pick<HistoryEvent, 'kind' | 'objectId' | 'name'> &
  Optional<Pick<HistoryEvent, 'stack' | 'serviceId' | 'serviceName' | 'nodeId' | 'nodeName'>> & {
    /** The task that may be recalled, or was, in the place of this one. */
    readonly standsInFor?: string | undefined;
  };

export type Details = Optional<Pick<HistoryEvent, 'attributes' | 'cause' | 'alert' | 'output'>>;

const NO_ATTRIBUTES: Labels = {};

/** Adds an event whose message is `text`, after the cause if there is one. */
export function emit(
  entry: Entry,
  subject: Subject,
  action: string,
  text: string,
  details: Details = {},
): void {
  const { attributes = NO_ATTRIBUTES, cause, alert, output } = details;
  const { kind, objectId, name, stack, serviceId, serviceName, nodeId, nodeName, standsInFor } = subject;
  const message = cause === undefined ? text : chain(cause.message, text);
  const id = `${entry.index}.${entry.events.length}`;
  // Assignments, because spreading optional members costs several times as much for an entry of 10,000 tasks.
  const event: { -readonly [K in keyof HistoryEvent]: HistoryEvent[K] } = {
    id,
    atMs: entry.at,
    kind,
    action,
    objectId,
    name,
    message: standsInFor === undefined ? message : `${message} (stand-in)`,
    attributes: standsInFor === undefined ? attributes : { ...attributes, standsInFor },
  };
  if (stack !== undefined) event.stack = stack;
  if (serviceId !== undefined) event.serviceId = serviceId;
  if (serviceName !== undefined) event.serviceName = serviceName;
  if (nodeId !== undefined) event.nodeId = nodeId;
  if (nodeName !== undefined) event.nodeName = nodeName;
  if (cause !== undefined) event.cause = cause;
  if (entry.by !== undefined) event.by = entry.by;
  if (alert !== undefined) event.alert = alert;
  if (output !== undefined) event.output = output;
  entry.events.push(event);
}

export function stackOf({ labels }: { readonly labels: Labels }): string | undefined {
  return labels[STACK_LABEL];
}

/** Characters kept of a text that a node or a user wrote. */
const TEXT_MAX = 300;

/** The text on one line, and shortened. */
export function brief(text: string, max = TEXT_MAX): string {
  const line = text.trim().replace(/\s+/g, ' ');
  return line.length > max ? `${line.slice(0, max).toWellFormed()}…` : line;
}

/** The cause of a change to an object of `stack`, if this entry deploys that stack. */
export function deploymentCause({ view, index }: Entry, stack: string | undefined): EventCause | undefined {
  const number = stack === undefined ? undefined : view.get('stack', stack)?.revision;
  const revision = number === undefined ? undefined : view.get('revision', `${stack}/${number}`);
  if (revision?.meta.version !== index) return undefined;
  const what = revision.cause === 'rollback' ? 'rolled back' : `revision ${number}`;
  return { kind: 'stack', message: `stack ${stack} ${what}` };
}

/** Keeps a copy of selected summaries up to date through `cluster.watch`, and connects again when that fails. */
import { type SwarmdError, toSwarmdError } from '../../../base/errors.ts';
import { WATCH_METHOD } from '../../../http/wire.ts';
import {
  type NodeSummary,
  type ServiceSummary,
  type SummarySelection,
  type TaskSummary,
  type Topic,
  WATCH_HEARTBEAT_MS,
  type WatchMessage,
} from '../../../model/summary/api.ts';
import { openStream } from './client.ts';

const RETRY_MS = { first: 250, most: 3_000 };
const SILENCE_MS = 2.5 * WATCH_HEARTBEAT_MS;

/** Summaries by id. A map is replaced only when one of its rows changed. */
export interface Rows {
  readonly nodes: ReadonlyMap<string, NodeSummary>;
  readonly services: ReadonlyMap<string, ServiceSummary>;
  readonly tasks: ReadonlyMap<string, TaskSummary>;
}

export interface Watched extends Rows {
  readonly isLoaded: boolean;
  /** Why the rows are not being updated. */
  readonly error: SwarmdError | null;
  readonly hasLeader: boolean;
  /** How often each topic has changed. */
  readonly changes: Readonly<Partial<Record<Topic, number>>>;
  /** How often the stream has started over or got a leader back. Anything may have changed meanwhile. */
  readonly epoch: number;
}

export const NOTHING_WATCHED: Watched = {
  nodes: new Map(),
  services: new Map(),
  tasks: new Map(),
  isLoaded: false,
  error: null,
  hasLeader: true,
  changes: {},
  epoch: 0,
};

function applyMessage(before: Watched, message: WatchMessage): Watched {
  const merged = <T extends { readonly id: string }>(
    known: ReadonlyMap<string, T>,
    rows: readonly T[],
  ): ReadonlyMap<string, T> => {
    const isSame = rows.length === 0 && !message.removed.some((id) => known.has(id));
    if (isSame && message.reset !== true) return known;
    const next = new Map(message.reset === true ? [] : known);
    for (const id of message.removed) next.delete(id);
    for (const row of rows) next.set(row.id, row);
    return next;
  };
  const changes = { ...before.changes };
  for (const topic of message.changed) changes[topic] = (changes[topic] ?? 0) + 1;
  const hasResumed = before.isLoaded && (message.reset === true || (message.hasLeader && !before.hasLeader));
  return {
    nodes: merged(before.nodes, message.nodes),
    services: merged(before.services, message.services),
    tasks: merged(before.tasks, message.tasks),
    isLoaded: true,
    error: null,
    hasLeader: message.hasLeader,
    changes,
    epoch: before.epoch + Number(hasResumed),
  };
}

/** Reports every change until `signal` aborts. The last rows stay while the connection is down. */
export async function watch(
  selection: SummarySelection,
  initial: Watched,
  report: (watched: Watched) => void,
  signal: AbortSignal,
): Promise<void> {
  let watched = initial;
  let waitMs = RETRY_MS.first;
  while (!signal.aborted) {
    const silent = new AbortController();
    const awaitMessage = (): ReturnType<typeof setTimeout> => setTimeout(() => silent.abort(), SILENCE_MS);
    let timer = awaitMessage();
    let failure: unknown = new Error(`${location.host} has stopped responding`);
    try {
      const either = AbortSignal.any([signal, silent.signal]);
      for await (const message of openStream<WatchMessage>(WATCH_METHOD, selection, either)) {
        clearTimeout(timer);
        timer = awaitMessage();
        waitMs = RETRY_MS.first;
        watched = applyMessage(watched, message);
        report(watched);
      }
    } catch (error) {
      failure = error;
    }
    clearTimeout(timer);
    if (signal.aborted) return;
    watched = { ...watched, error: toSwarmdError(failure, 'UNAVAILABLE') };
    report(watched);
    await new Promise((resolve) => setTimeout(resolve, waitMs));
    waitMs = Math.min(2 * waitMs, RETRY_MS.most);
  }
}

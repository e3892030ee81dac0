/** `/events`: streams cluster events merged with those of the node's engine. */
import { Readable } from 'node:stream';
import { type Caller, isInScope } from '../../../model/access/caller.ts';
import { isPermitted } from '../../../model/access/permissions.ts';
import { errorMessage } from '../../../base/errors.ts';
import type { ClusterEvent } from '../../../model/api.ts';
import { isAccessLost } from '../../active-requests.ts';
import type { EngineProxy } from '../engine-proxy.ts';
import { DockerError } from '../errors.ts';
import type { EventFeed, SerializedEvent } from '../event-feed.ts';
import { type Filters, matchesLabels, matchesOne, parseFilters } from '../filters.ts';
import { timeOf } from './logs.ts';
import { type DockerRequest, param, type Query } from '../request.ts';
import type { NodeNetworks } from '../../../model/network/node-networks.ts';
import { withClusterEvents } from '../networks/events.ts';

const swarmKinds = ['config', 'network', 'node', 'secret', 'service'] as const;
const engineKinds = ['builder', 'container', 'daemon', 'image', 'plugin', 'volume'] as const;
const filterKeys = [...swarmKinds, ...engineKinds, 'event', 'label', 'scope', 'type'];

/** The most bytes buffered for a slow client. Beyond that the stream is closed rather than dropping events. */
const BUFFERED_BYTES_MAX = 4 * 1024 * 1024;
const MAX_TIMER_MS = 2 ** 31 - 1;

const LINE_TYPES_SINCE = 52;

/** Three names for the same lines. */
export function eventsMediaType({ version, headers }: DockerRequest): string {
  if (version < LINE_TYPES_SINCE) return 'application/json';
  return /application\/(?:jsonl|x-ndjson)/.exec(String(headers['accept']))?.[0] ?? 'application/jsonl';
}

/** Streams events, one JSON object per line, from `since` to `until` (indefinitely without it). */
export async function followEvents(
  feed: EventFeed,
  engine: EngineProxy | null,
  request: DockerRequest,
  networks: () => NodeNetworks,
): Promise<Readable> {
  const { query, signal, caller } = request;
  const filters = parseFilters(param(query, 'filters'), filterKeys);
  const sinceMs = timeOf(param(query, 'since'));
  const untilMs = timeOf(param(query, 'until'));
  if (sinceMs !== null && untilMs !== null && sinceMs > untilMs) {
    throw new DockerError(400, '`since` time cannot be after `until` time');
  }
  const isSelected = ({ event }: SerializedEvent): boolean =>
    isVisible(caller, event) && matches(event, filters) && (untilMs === null || event.atMs <= untilMs);
  const stream = new Readable({ read() {} });
  const push = (lines: Buffer | string): void => {
    stream.push(lines);
    if (stream.readableLength > BUFFERED_BYTES_MAX) stream.destroy(new Error('the client reads too slowly'));
  };
  const write = (events: readonly SerializedEvent[]): void => {
    for (const one of events) if (isSelected(one)) push(one.line);
  };
  const sources = [clusterEvents(feed, { sinceMs, untilMs, signal, write })];
  if (engine !== null && includesEngineEvents(filters)) {
    const { network, ...others } = Object.fromEntries(filters);
    const asked = network === undefined ? query : { ...query, filters: JSON.stringify(others) };
    const show = (lines: Buffer): void => push(withClusterEvents(lines, filters, networks()));
    sources.push(engineEvents(engine, { ...request, query: asked }, show));
  }
  // Not awaited: the client must get the headers and past events without waiting for new ones.
  void Promise.all(sources).then(() => {
    if (isAccessLost(signal)) stream.push(lastEvent(errorMessage(signal.reason)));
    stream.push(null);
  });
  return stream;
}

function isVisible(caller: Caller, { kind, stack }: ClusterEvent): boolean {
  return isPermitted(caller, `${kind}.list`) && (kind === 'node' || isInScope(caller, stack));
}

/** The format has no place for an error, so the reason for the stream's end is an event. */
function lastEvent(reason: string): string {
  const nowMs = Date.now();
  const event = { Type: 'daemon', Action: 'disconnect', Actor: { ID: 'swarmd', Attributes: { reason } } };
  return `${JSON.stringify({ ...event, scope: 'local', time: Math.floor(nowMs / 1000), timeNano: nowMs * 1e6 })}\n`;
}

interface Span {
  readonly sinceMs: number | null;
  readonly untilMs: number | null;
  readonly signal: AbortSignal;
  write(events: readonly SerializedEvent[]): void;
}

/** Resolves at `until`, or when the client has gone. */
function clusterEvents(feed: EventFeed, { sinceMs, untilMs, signal, write }: Span): Promise<void> {
  if (sinceMs !== null) write(feed.kept.filter(({ event }) => event.atMs >= sinceMs));
  const leftMs = untilMs === null ? null : untilMs - Date.now();
  if (leftMs !== null && leftMs <= 0) return Promise.resolve();
  return new Promise((resolve) => {
    const unfollow = feed.follow(write);
    const timer = leftMs === null ? null : setTimeout(end, Math.min(leftMs, MAX_TIMER_MS));
    function end(): void {
      unfollow();
      if (timer !== null) clearTimeout(timer);
      signal.removeEventListener('abort', end);
      resolve();
    }
    signal.addEventListener('abort', end, { once: true });
    if (signal.aborted) end();
  });
}

/** Forwards the engine's events in whole lines. If the engine goes away, the rest of the stream continues. */
async function engineEvents(
  engine: EngineProxy,
  { query, version, signal }: DockerRequest,
  write: (lines: Buffer) => void,
): Promise<void> {
  try {
    const response = await engine.stream(`/events?${queryText(query)}`, version, signal);
    if (response.statusCode !== 200) {
      response.resume();
      return;
    }
    let rest: Buffer = Buffer.alloc(0);
    for await (const chunk of response as AsyncIterable<Buffer>) {
      const bytes = rest.length === 0 ? chunk : Buffer.concat([rest, chunk]);
      const end = bytes.lastIndexOf('\n') + 1;
      if (end > 0) write(bytes.subarray(0, end));
      rest = bytes.subarray(end);
    }
  } catch {
    // Cluster events continue without the engine.
  }
}

function queryText(query: Query): string {
  const known = ['since', 'until', 'filters'].flatMap((name) => {
    const value = param(query, name);
    return value === undefined ? [] : [`${name}=${encodeURIComponent(value)}`];
  });
  return known.join('&');
}

function includesEngineEvents(filters: Filters): boolean {
  const types = filters.get('type');
  const hasLocalType = types === undefined || types.some((type) => type === 'network' || !isSwarmKind(type));
  return matchesOne(filters, 'scope', 'local') && hasLocalType;
}

function isSwarmKind(type: string): boolean {
  return swarmKinds.some((kind) => kind === type);
}

/** Whether the event passes the filters. Objects match by name or ID prefix. */
function matches(event: ClusterEvent, filters: Filters): boolean {
  if (engineKinds.some((kind) => filters.has(kind))) return false;
  const named = swarmKinds.filter((kind) => filters.has(kind));
  const ofKind = filters.get(event.kind) ?? [];
  return (
    (named.length === 0 || ofKind.some((ref) => ref === event.name || event.id.startsWith(ref))) &&
    matchesOne(filters, 'type', event.kind) &&
    matchesOne(filters, 'event', event.action) &&
    matchesOne(filters, 'scope', 'swarm') &&
    matchesLabels(filters, 'label', event.attributes)
  );
}

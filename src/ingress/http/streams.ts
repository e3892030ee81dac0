/**
 * Tells endless streams from ordinary requests, at a task whose stop the service is waiting for (ADR 182).
 * A stream is closed, and its client reconnects. When in doubt it is an ordinary request, which has the route's drain time.
 */

/** A request that may be a stream is one if it moves less than this within the time below. */
const TRANSFER_BYTES_MIN = 64 * 1_024;
export const STREAM_WATCH_MS = 3_000;
/** A request that may equally be slow or endless counts as endless after this share of the drain time. */
const DOUBT_SHARE = 1 / 3;
const EVENTS_TYPE = /^text\/event-stream/i;
const ENDLESS_TYPE = /^(?:text\/event-stream|multipart\/x-mixed-replace|audio\/|video\/)/i;
/** An export may have such a type too, but it does not trickle. */
const MESSAGES_TYPE = /^application\/(?:(?:x-)?ndjson|jsonl|json-seq|stream\+json)|;\s*stream=watch/i;

/** The facts of a request that is at its task. */
export interface Flow {
  readonly protocol: 'http' | 'grpc' | 'upgraded' | 'passed-through';
  readonly method: string;
  /** Whether it can go to another task as it is. */
  readonly isRepeatable: boolean;
  readonly isUploading: boolean;
  /** Null until the response has begun. */
  readonly response: { readonly type: string; readonly hasLength: boolean } | null;
  /** The request's `Accept` header. */
  readonly accept: string;
  /** Since it was sent to the task. */
  readonly ageMs: number;
  /** The route's drain time. */
  readonly drainMs: number;
  /** Whether another task of the service will start. */
  readonly hasSuccessor: boolean;
  /** Only for TLS that is passed through: whether its client seems to wait for a response. */
  readonly awaitsResponse: boolean;
  /** In both directions. */
  readonly bytes: number;
  /** Whether a reader holds it up. */
  readonly isStalled: boolean;
  readonly progressMs: number;
}

/** Media or JSON lines in response to a POST usually end, and their client would not ask again. */
function getsType({ method, response }: Flow, type: RegExp): boolean {
  return method === 'GET' && response?.hasLength === false && type.test(response.type);
}

/** Language models send their answer to a POST as events, so that gets some time to end. */
function sendsEvents({ response, ageMs, drainMs }: Flow): boolean {
  return response?.hasLength === false && EVENTS_TYPE.test(response.type) && ageMs >= drainMs * DOUBT_SHARE;
}

/**
 * Nothing tells a long poll from a slow `GET`, unless it asks for events. Both can be sent again, so a wrong guess
 * only makes the request wait for the successor, like a new one.
 */
function canMove({ method, response, isRepeatable, hasSuccessor, accept, ageMs, drainMs }: Flow): boolean {
  if (method !== 'GET' || response !== null || !isRepeatable || !hasSuccessor) return false;
  return EVENTS_TYPE.test(accept) || ageMs >= drainMs * DOUBT_SHARE;
}

function mayBeStream(flow: Flow): boolean {
  const { protocol, response, isUploading, isRepeatable } = flow;
  const isOld = flow.ageMs >= flow.drainMs;
  if (protocol === 'passed-through') return !flow.awaitsResponse;
  if (getsType(flow, MESSAGES_TYPE)) return true;
  if (protocol === 'grpc') return isOld || response !== null;
  return isOld && !isUploading && (response === null ? isRepeatable : !response.hasLength);
}

/** Acknowledgements and the answers to pings are smaller. */
const REQUEST_BYTES_MIN = 100;
const HANDSHAKE_BYTES_MAX = 8 * 1_024;
const HANDSHAKE_MS = 1_000;

/** Counts what a client sends through a tunnel, to guess from sizes and times alone whether it waits for a response. */
export class TunnelTraffic {
  sentBytes = 0;
  #unansweredBytes = 0;
  #receivedBytes = 0;
  #isPastHandshake = false;

  add(toClient: number, toTask: number, ageMs: number): void {
    this.sentBytes += toTask;
    this.#receivedBytes += toClient;
    this.#unansweredBytes = toClient > 0 ? 0 : this.#unansweredBytes + toTask;
    if (toClient > 0)
      this.#isPastHandshake ||= ageMs > HANDSHAKE_MS || this.#receivedBytes > HANDSHAKE_BYTES_MAX;
  }

  /** A server's session tickets may follow the first request, and look like its response. */
  get hasOpenRequest(): boolean {
    return !this.#isPastHandshake || this.#unansweredBytes >= REQUEST_BYTES_MIN;
  }
}

/** Follows one request. */
export class StreamWatch {
  #sinceMs = Infinity;
  #bytes = 0;

  isStream(flow: Flow, nowMs: number): boolean {
    if (flow.protocol === 'upgraded' || getsType(flow, ENDLESS_TYPE) || sendsEvents(flow)) return true;
    if (flow.protocol === 'http' && canMove(flow)) return true;
    if (!mayBeStream(flow)) return false;
    if (this.#sinceMs === Infinity || flow.isStalled || flow.bytes - this.#bytes >= TRANSFER_BYTES_MIN) {
      this.#sinceMs = nowMs;
      this.#bytes = flow.bytes;
    }
    return !flow.isStalled && nowMs - Math.min(this.#sinceMs, flow.progressMs) >= STREAM_WATCH_MS;
  }
}

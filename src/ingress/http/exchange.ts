/**
 * One request, from its head to the end of its response: the choice of a task, holding, retries and timeouts.
 *
 * 1. A request that a task may have acted on is sent again only if its method is idempotent, and no response has begun.
 * 2. A request that the client did not complete never looks complete to the task.
 * 3. It finishes exactly once, and an exception in it ends nothing else.
 *
 * It has no timer: it keeps a deadline, and the router calls {@link Exchange.check}.
 */
import type { Socket } from 'node:net';
import type { Slab } from '../../base/slab.ts';
import { holdMsOf, routeDefaults } from '../../model/routes/route.ts';
import { withDetail } from '../routing/pages.ts';
import type { Decision, Forward, Page, Route } from '../routing/types.ts';
import { affinityCookie, affinityToken } from './affinity.ts';
import type { ClientObserver, ClientRequest } from './clients/client.ts';
import { Compressor, type CompressorContext } from './compression/compressor.ts';
import { valueOf } from './compression/negotiation.ts';
import { failureFor, failures } from './failures.ts';
import { CLIENT_SHARE, isOverShare, SERVICE_SHARE } from './limits.ts';
import type { NodeCounts } from './node-counts.ts';
import { type BodyObserver, RequestBody } from './request-body.ts';
import { type ReportContext, RequestReport } from './request-report.ts';
import { endToEnd, type HeaderList, type HeaderTable } from './response-headers.ts';
import { isValidHead, ResponseRelay } from './response-relay.ts';
import { SignIns } from './sign-ins.ts';
import { type Flow, StreamWatch } from './streams.ts';
import type { Call, CallFailure, CallObserver } from './tasks/call.ts';
import { bodyFailure, HandshakeError } from './tasks/diagnosis.ts';
import { serverNameOf } from './tasks/task-tls.ts';
import type { Target } from './tasks/target.ts';
import type { HeldRequest, Upstream } from './tasks/upstream.ts';
import type { AwaitedStop } from './tasks/upstreams.ts';

/** @see RFC 9110 §9.2.2 */
const IDEMPOTENT = new Set(['GET', 'HEAD', 'OPTIONS', 'TRACE', 'PUT', 'DELETE', 'QUERY']);
/** Clients give up long before the default timeout. After this wait, that counts as the task's timeout. */
const HANGING_MS = 60_000;

export interface ExchangeContext extends CompressorContext, ReportContext {
  readonly open: Slab<Exchange>;
  readonly counts: NodeCounts;
  decide(request: ClientRequest): Decision | Promise<Decision>;
  upstreamOf(route: Route): Upstream | undefined;
  /** Null unless a withdrawn task is stopping, and no other task of the service serves. */
  awaitedStop(serviceId: string, taskId: string): AwaitedStop | null;
}

type Phase = 'deciding' | 'choosing' | 'held' | 'sent' | 'responding' | 'finished';

export class Exchange implements CallObserver, ClientObserver, BodyObserver, HeldRequest {
  readonly #client: ClientRequest;
  readonly #context: ExchangeContext;
  readonly #slot: number;
  readonly #response: ResponseRelay;
  readonly #report: RequestReport;
  #phase: Phase = 'deciding';
  #deadlineMs = Infinity;
  /** When its holding time began. */
  #waitsSinceMs: number;
  #decision: Decision | null = null;
  /** Set once the request is admitted. */
  #upstream: Upstream | null = null;
  #body: RequestBody | null = null;
  /** From the client's affinity cookie. */
  #token = '';
  /** The task of the current attempt, or of the last one. */
  #target: Target | null = null;
  #call: Call | null = null;
  #sentMs = 0;
  #sends = 0;
  #connectFailures = 0;
  #progressMs = 0;
  #watch: StreamWatch | null = null;

  constructor(client: ClientRequest, context: ExchangeContext) {
    this.#client = client;
    this.#response = new ResponseRelay(client);
    this.#report = new RequestReport(client, context);
    this.#context = context;
    this.#slot = context.open.add(this);
    this.#waitsSinceMs = this.#report.startMs;
    client.observer = this;
    context.counts.requests.add(1);
    client.peer.usage.requests.add(1);
  }

  start(): void {
    try {
      const decision = this.#context.decide(this.#client);
      if (!(decision instanceof Promise)) return this.#follow(decision);
      decision.then((later) => this.#follow(later)).catch((error: unknown) => this.#crash(error));
      // Any number of requests can wait for the hash of one password.
      if (this.#isClientOverShare) this.#answer(failures.busy);
    } catch (error) {
      this.#crash(error);
    }
  }

  /** Ends the request if its deadline has passed, or if it is a stream that prolongs an outage. */
  check(nowMs: number): void {
    if (this.#call !== null && this.#target?.isWithdrawn === true && this.#delaysSuccessor(nowMs))
      return this.#leaveTask(nowMs);
    if (nowMs < this.#deadlineMs) return;
    if (this.#phase === 'held') return this.#fail((this.#upstream as Upstream).failure);
    if (this.#phase !== 'sent') return this.#fail(failures.idle);
    if (this.#awaitsClient) return this.#fail(failures.slowBody);
    this.#count(504, nowMs);
    this.#fail(failures.timeout);
  }

  wake(): boolean {
    const upstream = this.#upstream;
    this.#attempt(this.#context.clock.monotonicMs());
    return this.#phase !== 'held' || this.#upstream !== upstream;
  }

  onRequestProgress(): void {
    if (this.#phase === 'sent' || this.#phase === 'responding')
      this.#extend(this.#context.clock.monotonicMs());
  }

  onRequestTooLarge(): void {
    this.#fail(failures.tooLarge);
  }

  onDrain(): void {
    if (this.#phase !== 'responding' || this.#report.status === 101) return;
    this.#response.isStalled = false;
    this.#extend(this.#context.clock.monotonicMs());
    this.#call?.resume();
  }

  onClientGone(): void {
    if (this.#phase === 'finished') return;
    const nowMs = this.#context.clock.monotonicMs();
    const hasHung = this.#phase === 'sent' && !this.#awaitsClient && nowMs - this.#progressMs >= HANGING_MS;
    if (hasHung) this.#count(504, nowMs);
    // Most clients give up before the holding time is over.
    if (this.#phase === 'held') this.#report.failure = (this.#upstream as Upstream).failure;
    else if (hasHung)
      this.#report.failure = { cause: 'timeout', detail: 'the client gave up after a minute or more' };
    else if (this.#phase !== 'responding') this.#report.failure = { cause: 'client-gone' };
    this.#finish();
  }

  onInformation(status: number, headers: HeaderTable): void {
    // A 101 that switches to no protocol, like a status below 100, is no interim response.
    if (status < 100 || status === 101) return this.onHead(status, headers, false);
    try {
      this.#response.inform(status, headers);
    } catch (error) {
      this.#crash(error);
    }
  }

  onHead(status: number, headers: HeaderTable, isLast: boolean): void {
    const isValid = isValidHead(status, headers);
    const nowMs = this.#context.clock.monotonicMs();
    this.#count(isValid ? status : 502, nowMs);
    if (!isValid) return this.#fail(withDetail(failures.malformed, 'invalid status or transfer coding'));
    if (status >= 500) this.#report.failure = { cause: 'task-error', detail: `status ${status}` };
    try {
      const list = this.#responseHeaders(headers);
      this.#response.expect(status, headers);
      if (isLast && this.#response.isBrokenOff) return this.#fail(failures.brokenOff);
      this.#respond(status, nowMs);
      this.#response.begin(status, headers, list, isLast, this.#isHttp2);
    } catch (error) {
      this.#crash(error);
    }
  }

  onData(chunk: Buffer): boolean {
    try {
      if (!this.#response.write(chunk)) return true;
      this.#extend(this.#context.clock.monotonicMs());
      return !this.#response.isStalled;
    } catch (error) {
      this.#crash(error);
      return true;
    }
  }

  onEnd(trailers: HeaderTable | null): void {
    this.#endCall();
    if (this.#response.isBrokenOff) return this.#fail(failures.brokenOff);
    try {
      this.#response.end(trailers);
      this.#finish();
    } catch (error) {
      this.#crash(error);
    }
  }

  onUpgrade(headers: HeaderTable, socket: Socket): void {
    // The tunnel counts as load, and ends with the exchange.
    this.#call = { resume: () => {}, cancel: () => socket.destroySoon() };
    const protocol = String(headers.upgrade);
    const { isPassedThrough = false } = this.#client;
    const isOffered =
      isPassedThrough || this.#forward.upgrade?.toLowerCase().includes(protocol.toLowerCase());
    const status = isPassedThrough ? 200 : 101;
    const nowMs = this.#context.clock.monotonicMs();
    this.#count(isOffered ? status : 502, nowMs);
    if (!isOffered) return this.#fail(withDetail(failures.malformed, 'an upgrade that was not offered'));
    try {
      const list = this.#responseHeaders(headers);
      this.#respond(status, nowMs);
      this.#response.upgrade(protocol, list, socket, () => {
        this.onRequestProgress();
        return this.#progressMs - nowMs;
      });
    } catch (error) {
      this.#crash(error);
    }
  }

  onFailure(failure: CallFailure, error?: Error): void {
    this.#endCall();
    if (failure === 'invalid') return this.#fail(failures.invalid);
    if (this.#phase === 'responding') return this.#fail(bodyFailure(error));
    const nowMs = this.#context.clock.monotonicMs();
    this.#count(502, nowMs);
    this.#body?.detach();
    const { sendsMax } = this.#context.limits;
    const target = this.#target as Target;
    // Waiting would not fix a failed handshake.
    const isRefused = failure === 'unreachable' && !(error instanceof HandshakeError);
    const page = isRefused
      ? target.ejection
      : target.failureOf(error, serverNameOf(this.#forward.route) !== undefined);
    if (isRefused) {
      const isLate = ++this.#connectFailures >= sendsMax && nowMs >= this.#waitsSinceMs + this.#holdMs;
      if (isLate) return this.#fail(page);
    } else {
      const isSafe = failure !== 'broken' || IDEMPOTENT.has(this.#client.method);
      if (!isSafe || ++this.#sends >= sendsMax) return this.#fail(page);
    }
    if (this.#body?.isReplayable === false) return this.#fail(page);
    this.#phase = 'choosing';
    this.#attempt(nowMs);
  }

  /** Only once the request is admitted. */
  get #forward(): Forward {
    return this.#decision as Forward;
  }

  /** What the other requests leave of the node's limit. */
  get #free(): number {
    return this.#context.limits.requestsMax - (this.#context.counts.requests.total - 1);
  }

  get #isClientOverShare(): boolean {
    return isOverShare(this.#client.peer.usage.requests.total - 1, this.#free, CLIENT_SHARE);
  }

  /** Whether it is the client that holds up the request's body. */
  get #awaitsClient(): boolean {
    return this.#body?.isComplete === false && !this.#body.isBlocked;
  }

  get #holdMs(): number {
    return holdMsOf(this.#forward.route.record);
  }

  get #upgrade(): string | null {
    return this.#client.canUpgrade ? (this.#forward.upgrade ?? null) : null;
  }

  get #isHttp2(): boolean {
    return (
      this.#client.isGrpc || (this.#forward.route.record.backendProtocol === 'h2c' && this.#upgrade === null)
    );
  }

  #follow(decision: Decision): void {
    const { limits, clock } = this.#context;
    const client = this.#client;
    this.#decision = decision;
    this.#report.decide(decision);
    if (this.#phase === 'finished') return;
    if (decision.kind === 'answer') return this.#answer(decision);
    const upstream = this.#context.upstreamOf(decision.route);
    if (upstream === undefined) return this.#fail(failures.noTask);
    if (this.#isClientOverShare || isOverShare(upstream.requests.total, this.#free, SERVICE_SHARE))
      return this.#fail(failures.busy);
    upstream.requests.add(1);
    this.#upstream = upstream;
    this.#report.admit();
    this.#phase = 'choosing';
    const { sticky, compress, bodyBytesMax = Infinity } = decision.route.record;
    if (compress === true)
      this.#response.writer = new Compressor(client, decision.headers, this, this.#context);
    if (sticky === true) this.#token = affinityToken(decision.cookie, upstream.cookieName);
    const hasBody = decision.isChunked || (decision.contentLength ?? (client.hasOpenStream ? 1 : 0)) > 0;
    if (!hasBody) return this.#attempt(clock.monotonicMs());
    this.#body = new RequestBody(client, bodyBytesMax, limits.replayBytesMax, this);
    client.invite();
    // A small body has usually arrived with the head, and by then can be sent in one piece with it.
    setImmediate(() => this.wake());
  }

  /** Sends the request to a task, or holds it. */
  #attempt(nowMs: number): void {
    if (this.#phase !== 'choosing' && this.#phase !== 'held') return;
    try {
      const upstream = this.#followRoute();
      const { peer } = this.#client;
      if (this.#forward.signsInConnection) peer.signIns ??= new SignIns();
      const token = peer.signIns?.tokenFor(this.#forward) ?? this.#token;
      const target = upstream.choose(nowMs, token, this.#target);
      if (target === null) return this.#hold(upstream, nowMs);
      this.#endHold();
      this.#phase = 'sent';
      this.#target = target;
      this.#sentMs = nowMs;
      this.#extend(nowMs);
      const { target: path, headers, expect } = this.#forward;
      const body = this.#body?.open() ?? null;
      const request = { method: this.#client.method, path, headers, body, upgrade: this.#upgrade, expect };
      const reserved = peer.signIns?.poolsFor(this.#forward, target);
      this.#call = this.#client.isPassedThrough
        ? target.relay(this)
        : target.pool(this.#isHttp2, reserved, serverNameOf(this.#forward.route)).send(request, this);
      target.load++;
    } catch (error) {
      this.#crash(error);
    }
  }

  /** An update of the service may have given the route another upstream since the request was admitted. */
  #followRoute(): Upstream {
    const before = this.#upstream as Upstream;
    const upstream = this.#context.upstreamOf(this.#forward.route) ?? before;
    if (upstream === before) return before;
    this.#endHold();
    this.#phase = 'choosing';
    before.requests.add(-1);
    upstream.requests.add(1);
    this.#upstream = upstream;
    return upstream;
  }

  #hold(upstream: Upstream, nowMs: number): void {
    if (upstream.isRemoved) return this.#fail(failures.noTask);
    if (this.#phase === 'held') return;
    // Tasks that have refused connections for a whole holding time are not merely starting.
    this.#deadlineMs = Math.min(this.#waitsSinceMs, upstream.failingSinceMs) + this.#holdMs;
    if (nowMs >= this.#deadlineMs) {
      // Even a request that is not held must start a service that is scaled to zero.
      this.#report.meter?.wait();
      this.#report.meter?.endWait();
      return this.#fail(upstream.failure);
    }
    if (!upstream.hold(this)) return this.#fail(failures.busy);
    this.#phase = 'held';
    this.#report.meter?.wait();
  }

  #endHold(): void {
    if (this.#phase !== 'held') return;
    this.#upstream?.release(this);
    this.#report.meter?.endWait();
  }

  #delaysSuccessor(nowMs: number): boolean {
    const { service, record } = this.#forward.route;
    const stop = this.#context.awaitedStop(service.id, (this.#target as Target).taskId);
    if (stop === null) return false;
    const { isPassedThrough, isGrpc, method } = this.#client;
    const { drainMs = routeDefaults.drainMs } = record;
    const plain = isGrpc ? 'grpc' : 'http';
    const response = { type: String(this.#response.contentType), hasLength: this.#response.hasLength };
    const flow: Flow = {
      protocol: isPassedThrough ? 'passed-through' : this.#report.status === 101 ? 'upgraded' : plain,
      method,
      isRepeatable: IDEMPOTENT.has(method) && this.#body === null,
      isUploading: this.#body?.isComplete === false,
      response: this.#phase === 'responding' ? response : null,
      accept: valueOf(this.#forward.headers, 'accept') ?? '',
      ageMs: nowMs - this.#sentMs,
      drainMs,
      hasSuccessor: stop.hasSuccessor,
      awaitsResponse: this.#response.tunnel?.hasOpenRequest === true && nowMs - this.#progressMs < drainMs,
      bytes: this.#response.bytes + (this.#response.tunnel?.sentBytes ?? this.#body?.bytes ?? 0),
      isStalled: this.#response.isStalled,
      progressMs: this.#progressMs,
    };
    return (this.#watch ??= new StreamWatch()).isStream(flow, nowMs);
  }

  /** Closes a stream, which is no failure. A long poll waits for the next task instead. */
  #leaveTask(nowMs: number): void {
    if (this.#phase === 'responding') {
      this.#response.writer.abort(failures.noTask);
      return this.#finish();
    }
    if (this.#body !== null) return this.#fail(failures.noTask);
    this.#call?.cancel();
    this.#endCall();
    this.#watch = null;
    this.#waitsSinceMs = nowMs;
    this.#phase = 'choosing';
    this.#attempt(nowMs);
  }

  /** Sets the deadline after progress in either direction. */
  #extend(nowMs: number): void {
    const { timeoutMs = routeDefaults.timeoutMs, idleTimeoutMs } = this.#forward.route.record;
    const isAsked = this.#phase === 'sent' && this.#body?.isComplete !== false;
    // By default a stream may be quiet for any time; TCP's keepalive finds a peer that is gone.
    const isTransfer = this.#phase === 'sent' ? !this.#client.isGrpc : this.#response.hasLength;
    const limitMs = isAsked
      ? timeoutMs
      : (idleTimeoutMs ?? (isTransfer || this.#response.isStalled ? routeDefaults.idleTimeoutMs : 0));
    this.#progressMs = nowMs;
    this.#deadlineMs = limitMs === 0 ? Infinity : nowMs + limitMs;
  }

  #count(status: number, nowMs: number): void {
    this.#report.meter?.responded((this.#target as Target).isCanary, status, nowMs - this.#sentMs);
  }

  #respond(status: number, nowMs: number): void {
    this.#phase = 'responding';
    this.#report.status = status;
    this.#target?.onResponse();
    this.#extend(nowMs);
  }

  #responseHeaders(headers: HeaderTable): HeaderList {
    const { requestId, route, isHttps, responseEdits } = this.#forward;
    const { token } = this.#target as Target;
    const list = responseEdits?.ofTask.apply(endToEnd(headers)) ?? endToEnd(headers);
    list.push('x-request-id', requestId);
    if (route.record.sticky === true && token !== this.#token)
      list.push('set-cookie', affinityCookie((this.#upstream as Upstream).cookieName, token, isHttps));
    return list;
  }

  #endCall(): void {
    if (this.#call === null) return;
    this.#call = null;
    (this.#target as Target).load--;
  }

  #answer(page: Page): void {
    this.#report.status = page.status;
    this.#report.failure = page;
    this.#response.answer(page);
    this.#finish();
  }

  /** Answers with `page`, or breaks the response if it has begun. */
  #fail(page: Page): void {
    if (this.#phase === 'finished') return;
    try {
      if (this.#phase !== 'responding') return this.#answer(failureFor(this.#forward, page));
      this.#report.failure = page;
      this.#response.writer.abort(page);
      this.#finish();
    } catch (error) {
      this.#crash(error);
    }
  }

  #crash(error: unknown): void {
    this.#context.onFault(error);
    this.#report.status = 500;
    this.#report.failure = { cause: 'internal' };
    this.#response.writer.abort(null);
    this.#finish();
  }

  #finish(): void {
    if (this.#phase === 'finished') return;
    this.#endHold();
    this.#phase = 'finished';
    this.#deadlineMs = Infinity;
    this.#context.open.remove(this.#slot);
    this.#context.counts.requests.add(-1);
    this.#client.peer.usage.requests.add(-1);
    this.#upstream?.requests.add(-1);
    this.#call?.cancel();
    this.#endCall();
    this.#body?.discard();
    this.#report.finish(this.#response.bytes, this.#target?.taskId ?? '');
  }
}

/** Counts and logs one request, once it is both decided and finished. Either may come first. */
import type { Clock } from '../../base/clock.ts';
import type { Decision, Page, RequestHead } from '../routing/types.ts';
import type { RouteMeter } from '../traffic/meters.ts';
import type { Traffic } from '../traffic/traffic.ts';

/** nginx's status for a client that left before the response. */
const CLIENT_GONE = 499;

export interface ReportContext {
  readonly clock: Clock;
  readonly traffic: Pick<Traffic, 'unrouted' | 'meterOf' | 'fail' | 'log'>;
}

export class RequestReport {
  readonly startMs: number;
  status = CLIENT_GONE;
  failure: Pick<Page, 'cause' | 'detail'> | null = null;
  /** Null until the request is decided. */
  meter: RouteMeter | null = null;
  readonly #request: RequestHead;
  readonly #context: ReportContext;
  #decision: Decision | null = null;
  #isAdmitted = false;
  #isFinished = false;
  #bytes = 0;
  #taskId = '';

  constructor(request: RequestHead, context: ReportContext) {
    this.#request = request;
    this.#context = context;
    this.startMs = context.clock.monotonicMs();
  }

  decide(decision: Decision): void {
    const { traffic } = this.#context;
    this.#decision = decision;
    this.meter = decision.route === undefined ? traffic.unrouted : traffic.meterOf(decision.route.record);
    this.meter.begin();
    if (!this.#isFinished) return;
    // It ended while a guard was at work, perhaps because that guard has failed.
    if (this.status === CLIENT_GONE && decision.kind === 'answer' && decision.status >= 500)
      this.failure = decision;
    this.#write(decision, this.meter);
  }

  admit(): void {
    this.#isAdmitted = true;
    this.meter?.admit();
  }

  finish(bytes: number, taskId: string): void {
    this.#isFinished = true;
    this.#bytes = bytes;
    this.#taskId = taskId;
    if (this.#decision !== null && this.meter !== null) this.#write(this.#decision, this.meter);
  }

  #write(decision: Decision, meter: RouteMeter): void {
    const { clock, traffic } = this.#context;
    const durationMs = clock.monotonicMs() - this.startMs;
    meter.end(this.status, durationMs, this.#isAdmitted);
    const cause = this.failure?.cause;
    const detail = this.failure?.detail;
    if (cause !== undefined) traffic.fail(meter, cause, detail);
    if (decision.route?.record.accessLog !== true) return;
    traffic.log({
      requestId: decision.requestId,
      client: decision.clientAddress,
      host: decision.kind === 'forward' ? decision.authority : decision.route.record.host,
      method: this.#request.method,
      target: this.#request.target,
      status: this.status,
      bytes: this.#bytes,
      durationMs,
      service: decision.route.service.name,
      task: this.#taskId,
      cause,
      detail,
    });
  }
}

/**
 * The tasks behind one port of one service: which of them gets a request, and the requests that wait for one.
 *
 * Invariant: with a canary weight of 0, no request goes to a canary, whatever else fails.
 */
import { hash } from 'node:crypto';
import type { Clock, Timer } from '../../../base/clock.ts';
import type { PortFault } from '../../../model/routes/port-faults.ts';
import type { Page } from '../../routing/types.ts';
import { failures } from '../failures.ts';
import type { RouterLimits } from '../limits.ts';
import { type Count, NodeCounts } from '../node-counts.ts';
import { explained } from './diagnosis.ts';
import { LeastRequest } from './least-request.ts';
import { type Address, Target, type TargetDependencies } from './target.ts';

/** How often held requests check for a target whose ejection has ended. */
const PROBE_INTERVAL_MS = 50;

export interface UpstreamTask extends Address {
  readonly taskId: string;
  readonly isCanary: boolean;
  readonly portFault?: PortFault | undefined;
}

export interface HeldRequest {
  /** Tries again to find a task. Returns false if the request is still held. */
  wake(): boolean;
}

export class Upstream {
  /** Services that share a host must not overwrite each other's cookie. */
  readonly cookieName: string;
  /** Whether the last route to it has been removed. */
  isRemoved = false;
  /** Why one of its tasks does not become ready. */
  unreadyFault: PortFault | undefined;
  /** Admitted requests that have not finished. */
  readonly requests: Count;
  readonly #clock: Clock;
  readonly #heldMax: number;
  readonly #targetDeps: TargetDependencies;
  #byTask = new Map<string, Target>();
  #byToken = new Map<string, Target>();
  /** Without a weight, canaries are in this group too. */
  readonly #stable = new LeastRequest<Target>();
  readonly #canaries = new LeastRequest<Target>();
  #weight = 0;
  /** Grows by the weight with each request; each full 100 is a request for the canaries. */
  #credit = 0;
  /** In order of arrival. */
  readonly #held = new Set<HeldRequest>();
  readonly #heldCount: Count;
  #probeTimer: Timer | null = null;

  constructor(
    serviceId: string,
    { connectMs, heldMax }: RouterLimits,
    clock: Clock,
    counts = new NodeCounts(),
    port = 0,
  ) {
    this.requests = counts.of('requests', `${serviceId} ${port}`);
    this.#heldCount = counts.of('held', `${serviceId} ${port}`);
    this.cookieName = `swarmd-${hash('sha256', serviceId).slice(0, 8)}`;
    this.#clock = clock;
    this.#heldMax = heldMax;
    this.#targetDeps = { clock, connectMs, onRecovered: () => this.#wakeHeld() };
  }

  /** Replaces the tasks. Those that stay keep their connections, and the others are drained. */
  set(tasks: readonly UpstreamTask[], canaryWeight: number | undefined): void {
    const before = this.#byTask;
    this.#byTask = new Map();
    for (const task of tasks) {
      const known = before.get(task.taskId);
      const isSame =
        known?.address.host === task.host &&
        known.address.port === task.port &&
        known.address.keyDigest === task.keyDigest;
      const target = isSame ? known : new Target(task.taskId, task, this.#targetDeps);
      target.isCanary = task.isCanary;
      target.portFault = task.portFault;
      this.#byTask.set(task.taskId, target);
    }
    for (const [taskId, target] of before) if (this.#byTask.get(taskId) !== target) target.drain();
    const usable = [...this.#byTask.values()].filter(({ isCanary }) => !isCanary || canaryWeight !== 0);
    this.#weight = canaryWeight ?? 0;
    this.#stable.members = usable.filter(({ isCanary }) => !isCanary || canaryWeight === undefined);
    this.#canaries.members = usable.filter(({ isCanary }) => isCanary && canaryWeight !== undefined);
    this.#byToken = new Map(usable.map((target) => [target.token, target]));
    this.#wakeHeld();
  }

  remove(): void {
    this.isRemoved = true;
    this.set([], undefined);
  }

  /** `token` is from the client's cookie, or ''. `failed` is chosen only if there is no other. */
  choose(nowMs: number, token: string, failed: Target | null): Target | null {
    const pinned = token === '' ? undefined : this.#byToken.get(token);
    if (pinned !== undefined && pinned !== failed && pinned.ejectedUntilMs <= nowMs) return pinned;
    this.#credit += this.#weight;
    const isForCanary = this.#credit >= 100;
    if (isForCanary) this.#credit -= 100;
    const first = isForCanary ? this.#canaries : this.#stable;
    const second = isForCanary ? this.#stable : this.#canaries;
    const target = first.choose(nowMs, failed) ?? second.choose(nowMs, failed);
    if (target !== null || failed === null) return target;
    return first.choose(nowMs, null) ?? second.choose(nowMs, null);
  }

  /** Since when every task has been refusing connections; Infinity if one has not, or if there is none. */
  get failingSinceMs(): number {
    let sinceMs = this.#byToken.size === 0 ? Infinity : -Infinity;
    for (const target of this.#byToken.values()) sinceMs = Math.max(sinceMs, target.failingSinceMs);
    return sinceMs;
  }

  /** Why no task can be chosen. */
  get failure(): Page {
    return this.#byToken.values().next().value?.ejection ?? explained(failures.noTask, this.unreadyFault);
  }

  /** Returns false if too many requests are held already. */
  hold(request: HeldRequest): boolean {
    if (this.#heldCount.total >= this.#heldMax) return false;
    this.#heldCount.add(1);
    this.#held.add(request);
    this.#scheduleProbe();
    return true;
  }

  release(request: HeldRequest): void {
    if (this.#held.delete(request)) this.#heldCount.add(-1);
  }

  #wakeHeld(): void {
    for (const request of this.#held) if (!request.wake()) break;
    this.#scheduleProbe();
  }

  #scheduleProbe(): void {
    if (this.#probeTimer !== null || this.#held.size === 0 || this.#byToken.size === 0) return;
    this.#probeTimer = this.#clock.setTimer(PROBE_INTERVAL_MS, () => {
      this.#probeTimer = null;
      this.#wakeHeld();
    });
  }
}

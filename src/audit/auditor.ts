/**
 * A daemon's part of the audit log: calls that reveal something secret or change no cluster state, and denials.
 * Invariants: a client that the cluster authenticated gets nothing secret before its record is committed. A client that
 * the node lets in by itself is never refused, and waits only briefly.
 */
import type { Clock } from '../base/clock.ts';
import { SwarmdError } from '../base/errors.ts';
import type { Logger } from '../base/log.ts';
import type { Random } from '../base/random.ts';
import type { AccessObserver, Denial, EngineRequest, FailedAuthentication } from '../http/access/gate.ts';
import { type Caller, LOCAL_ADMIN } from '../model/access/caller.ts';
import { isOperation, contracts } from '../model/access/permissions.ts';
import type { ValueIndex } from '../model/access/value-search.ts';
import {
  AUDIT_TEXT_MAX,
  type AuditEntry,
  auditCaller,
  clip,
  type DeliveredEntry,
} from '../model/audit/record.ts';
import type { MetricValues } from '../model/metrics.ts';
import type { Task } from '../model/objects.ts';
import type { ChannelPurpose } from '../model/task-io.ts';
import { DenialLog } from './denials.ts';
import {
  callSubject,
  channelSubject,
  controlSubject,
  reasonOf,
  short,
  type Subject,
  targetOf,
} from './entries.ts';
import { AuditOutbox } from './outbox.ts';
import { Repeats } from './repeats.ts';
import type { ApiParams, ApiResult } from '../model/api.ts';
import type { BackupPurpose } from '../model/volumes/files.ts';
import type { ManagedVolume } from '../model/volumes/objects.ts';

/** The longest that a client of a manager's unix socket waits for its record. */
export const LOCAL_WAIT_MS = 200;
/** The time for records that would otherwise be lost: when the node leaves, and when the daemon stops. */
const LAST_WAIT_MS = 500;

/** The node's way to the audit log. */
export interface AuditSink {
  /** Whether a delivery should take milliseconds: on a manager that knows a leader. */
  readonly isPrompt: boolean;
  deliver(entries: readonly DeliveredEntry[], signal: AbortSignal): Promise<unknown>;
}

export interface AuditorDependencies {
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Logger;
  /** Null in no cluster. That of a locked manager fails. */
  sink(): AuditSink | null;
}

/** The ways to repair a node without a quorum: the unix socket, a legacy certificate, and the operator's own CA. */
function isAdmittedByNode({ via, identityId }: Caller): boolean {
  return via === 'socket' || (via === 'certificate' && identityId === undefined);
}

export class Auditor implements AccessObserver {
  readonly #dependencies: AuditorDependencies;
  readonly #outbox: AuditOutbox;
  readonly #denials: DenialLog;
  readonly #tokenReads: Repeats;

  constructor(dependencies: AuditorDependencies) {
    const { clock, sink } = dependencies;
    this.#dependencies = dependencies;
    const outbox = new AuditOutbox({
      ...dependencies,
      deliver: async (entries, signal) => await sink()?.deliver(entries, signal),
    });
    this.#outbox = outbox;
    this.#denials = new DenialLog({ ...dependencies, outbox });
    this.#tokenReads = new Repeats(clock, (entry) => void outbox.offer(entry, 0));
  }

  /** Runs an API method, and records it unless it only reads or its change has a record of its own. */
  async call(caller: Caller, method: string, params: unknown, run: () => Promise<unknown>): Promise<unknown> {
    if (caller.via === 'cluster' || !isOperation(method)) return await run();
    const entry = (kind: 'change' | 'reveal', outcome: AuditEntry['outcome']): AuditEntry =>
      this.#entry(caller, { kind, operation: method, outcome }, callSubject(method, params));
    const { audit, effect } = contracts[method];
    if (audit === 'before')
      await this.#record(
        caller,
        entry('change', 'allowed'),
        method === 'node.leave' ? LAST_WAIT_MS : undefined,
      );
    const result = await run().catch((error: unknown) => {
      // The leader checks a credential again, and methods check unlock keys and sign-ins.
      if (error instanceof SwarmdError && error.code === 'UNAUTHENTICATED')
        this.unauthenticated({ from: caller.from, request: method, error });
      throw error;
    });
    if (method === 'node.leave') this.#forget();
    else if (method === 'node.init' && (params as { readonly force?: unknown }).force === true)
      await this.forcedNewCluster(caller);
    else if (audit === 'after') {
      const subject =
        method === 'task.control' &&
        controlSubject(result as ApiResult<typeof method>, (params as ApiParams<typeof method>).action);
      await this.#outbox.offer({ ...entry('change', 'succeeded'), ...subject }, this.#localWaitMs());
    } else if (effect === 'reveal') {
      const read = entry('reveal', 'succeeded');
      await (audit === 'counted'
        ? this.#tokenReads.add(read, caller.identityId, () => this.#record(caller, read))
        : this.#record(caller, read));
    }
    return result;
  }

  /** Call after `init --force-new-cluster`. Whoever starts a daemon with it is the node's administrator. */
  async forcedNewCluster(caller = LOCAL_ADMIN): Promise<void> {
    const call = { kind: 'change', operation: 'node.init', outcome: 'succeeded' } as const;
    const detail = 'forced a new cluster; changes, revocations and records that this manager lacked are lost';
    await this.#outbox.offer(this.#entry(caller, call, { objects: [], detail }), this.#localWaitMs());
  }

  /** Call before a channel to a task is opened. A command that has one of the `passwords` is hidden. */
  opening(
    caller: Caller,
    taskId: string,
    task: Task | undefined,
    purpose: ChannelPurpose,
    passwords: readonly ValueIndex[],
  ): Promise<void> {
    const call = { kind: 'reveal', operation: 'task.channel', outcome: 'allowed' } as const;
    return this.#record(caller, this.#entry(caller, call, channelSubject(taskId, task, purpose, passwords)));
  }

  /** Call before a channel to a backup is opened. */
  readingBackup(
    caller: Caller,
    { id, name, stack }: ManagedVolume,
    backupId: string,
    { kind, path }: BackupPurpose,
  ): Promise<void> {
    const call = { kind: 'reveal', operation: 'task.channel', outcome: 'allowed' } as const;
    const objects = [{ kind: 'volume', id, name: short(name) }];
    const detail = clip(`${kind} of ${backupId}: ${path || '/'}`, AUDIT_TEXT_MAX);
    return this.#record(
      caller,
      this.#entry(caller, call, { objects, ...(stack !== '' && { stack: short(stack) }), detail }),
    );
  }

  async passing({ caller, operation, request }: EngineRequest): Promise<void> {
    const kind = contracts[operation].effect;
    if (kind === 'read') return;
    const subject = { objects: [], detail: clip(request, AUDIT_TEXT_MAX) };
    await this.#record(caller, this.#entry(caller, { kind, operation, outcome: 'allowed' }, subject));
  }

  denied({ caller, operation: named, params, request = '', error }: Denial): void {
    const operation = short(named);
    const key = {
      name: caller.name,
      from: caller.from,
      what: `${operation} ${short(request)}${targetOf(params)}`,
    };
    this.#denials.add(key, () =>
      this.#entry(
        caller,
        { kind: 'denial', operation, outcome: 'denied' },
        { ...callSubject(operation, params), detail: reasonOf(error.message) },
      ),
    );
  }

  unauthenticated({ from, request, error }: FailedAuthentication): void {
    const operation = short(request);
    this.#denials.add({ name: '', from, what: `${operation} ${short(error.message)}` }, () => ({
      kind: 'denial',
      at: this.#dependencies.clock.nowMs(),
      caller: { name: '', via: 'none', from: short(from) },
      operation,
      outcome: 'unauthenticated',
      objects: [],
      // These messages are swarmd's own, and quote no credential.
      detail: clip(error.message, AUDIT_TEXT_MAX),
    }));
  }

  metrics(): MetricValues {
    return {
      swarmd_api_denials_total: Object.entries(this.#denials.totals).map(([outcome, count]) => [
        count,
        outcome,
      ]),
      swarmd_audit_queued_records: this.#outbox.queued,
      swarmd_audit_dropped_records_total: this.#outbox.dropped,
    };
  }

  async stop(): Promise<void> {
    this.#tokenReads.reset();
    await this.#denials.stop(LAST_WAIT_MS);
    await this.#outbox.stop(LAST_WAIT_MS);
  }

  #forget(): void {
    this.#tokenReads.reset();
    this.#denials.clear();
    this.#outbox.clear();
  }

  #entry(
    caller: Caller,
    call: Pick<AuditEntry, 'kind' | 'operation' | 'outcome'>,
    subject: Subject,
  ): AuditEntry {
    return { ...call, at: this.#dependencies.clock.nowMs(), caller: auditCaller(caller), ...subject };
  }

  #localWaitMs(): number {
    return this.#dependencies.sink()?.isPrompt === true ? LOCAL_WAIT_MS : 0;
  }

  async #record(caller: Caller, entry: AuditEntry, localWaitMs = this.#localWaitMs()): Promise<void> {
    if (this.#dependencies.sink() !== null)
      await (isAdmittedByNode(caller) ? this.#outbox.offer(entry, localWaitMs) : this.#outbox.require(entry));
    else if (caller.via !== 'socket') this.#outbox.log(entry);
  }
}

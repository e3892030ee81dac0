/**
 * The data-plane process: its control socket, and its lifecycle from the first update to the exit.
 *
 * At most one daemon is connected, the newest. Messages are handled in order. Losing the daemon changes nothing that is
 * served.
 */
import { once } from 'node:events';
import { existsSync, renameSync, rmSync, statSync, watch, writeFileSync } from 'node:fs';
import { createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { systemClock } from '../base/clock.ts';
import { errorMessage, systemErrorCode, toSwarmdError } from '../base/errors.ts';
import { closeAllOnExec } from '../system/close-on-exec.ts';
import { withReserve } from '../system/disk-reserve.ts';
import { closeUnclaimed, currentOffers } from '../system/inherited-fds.ts';
import { protectFromOom } from '../system/oom-score.ts';
import { executable } from '../system/program.ts';
import { readOrEmpty } from '../system/read-or-empty.ts';
import { CONTROL_SOCKET, initialSocket, PID_FILE, withSocketPath } from './files.ts';
import { readLines, sendLine } from './json-lines.ts';
import { launch } from './launch.ts';
import { type LifetimeFacts, nextStep } from './lifetime.ts';
import { LogRelay } from './log-relay.ts';
import {
  type DaemonMessage,
  type PlaneCommand,
  type PlaneLabels,
  type PlaneMessage,
  type PlaneUpdate,
  PROTOCOL_VERSION,
} from './protocol.ts';
import type { RoutingDiff } from './routing-diff.ts';
import { Servers } from './servers.ts';
import { TrafficReporter } from './traffic.ts';

const CHECK_INTERVAL_MS = 1_000;
const LOCK_FILE = 'swarmd.pid';

/** One daemon's connection. */
interface Connection {
  readonly socket: Socket;
  /** The parts of its next update that have arrived. */
  readonly records: RoutingDiff[];
}

export class PlaneProcess {
  readonly #dataDir: string;
  readonly #clock = systemClock();
  readonly #logs = new LogRelay(() => this.#clock.nowMs());
  readonly #reporter: TrafficReporter;
  #socketName = initialSocket(process.pid);
  #socketInode = 0;
  #phase: LifetimeFacts['phase'] = 'new';
  #phaseSinceMs = this.#clock.monotonicMs();
  #installedAtMs = this.#clock.monotonicMs();
  #labels: PlaneLabels | null = null;
  #servers: Servers | null = null;
  #daemon: Socket | null = null;
  #queue: Promise<void> = Promise.resolve();
  #queued = 0;

  constructor(dataDir: string) {
    this.#dataDir = dataDir;
    const send = (message: PlaneMessage): void => this.#send(message);
    this.#reporter = new TrafficReporter(dataDir, { clock: this.#clock, log: this.#logs.log, send });
  }

  /** Listens for the daemon. The process then runs until it exits by itself. */
  async start(): Promise<void> {
    // A predecessor of an older version has no protection to pass on.
    protectFromOom();
    const server = createServer((socket) => this.#accept(socket));
    // Whoever connects can run a command as this user.
    const umask = process.umask(0o177);
    await withReserve(this.#dataDir, () =>
      withSocketPath(this.#dataDir, this.#socketName, (path) => once(server.listen(path), 'listening')),
    );
    process.umask(umask);
    server.on('error', (error) => this.#logs.log.warn('cannot accept a control connection', { error }));
    this.#socketInode = statSync(this.#path(this.#socketName)).ino;
    process.on('exit', () => this.#reporter.accessLog.flushSync());
    process.on('SIGTERM', () => this.#exit(0));
    process.on('uncaughtException', (error) => {
      this.#logs.log.error('the data-plane process crashed', { error: error.stack ?? errorMessage(error) });
      process.exit(1);
    });
    setInterval(() => {
      this.#check();
      this.#reporter.sendWanted();
      // A slow update is not a hang.
      if (this.#queued > 0) this.#sendStatus();
      // An empty update lets the servers notice that their records have become stale.
      else if (this.#phase === 'serving') this.#enqueue(async () => await this.#servers?.apply([], {}));
    }, CHECK_INTERVAL_MS);
    this.#watchLock();
  }

  /** A daemon of version 0.1.0 binds its ports right after it has taken the lock, so the periodic check is too late. */
  #watchLock(): void {
    try {
      watch(this.#dataDir, (_, name) => name === LOCK_FILE && this.#check()).on('error', () => {});
    } catch (error) {
      this.#logs.log.debug('cannot watch the data directory', { error });
    }
  }

  #path(name: string): string {
    return join(this.#dataDir, name);
  }

  #accept(socket: Socket): void {
    const connection: Connection = { socket, records: [] };
    readLines(socket, (message) => this.#enqueue(() => this.#handle(connection, message as DaemonMessage)));
    socket.on('close', () => {
      if (this.#daemon !== socket) return;
      this.#daemon = null;
      if (this.#phase === 'new') this.#exit(0);
      this.#check();
    });
    this.#daemon?.destroy();
    this.#daemon = socket;
    this.#send({ kind: 'hello', protocol: PROTOCOL_VERSION, pid: process.pid, labels: this.#labels });
    this.#sendStatus();
    this.#logs.attach(socket);
  }

  #enqueue(step: () => Promise<void>): void {
    this.#queued++;
    this.#queue = this.#queue.then(step).then(() => {
      this.#queued--;
    });
  }

  #send(message: PlaneMessage, socket = this.#daemon): void {
    if (socket !== null) sendLine(socket, message);
  }

  #sendStatus(): void {
    if (this.#servers !== null) this.#send({ kind: 'status', status: this.#servers.status() });
  }

  async #handle(connection: Connection, message: DaemonMessage): Promise<void> {
    switch (message.kind) {
      case 'configure':
        this.#labels = message.labels;
        this.#servers ??= new Servers(message.settings, {
          clock: this.#clock,
          log: this.#logs.log,
          reporter: this.#reporter,
          onStatus: () => this.#sendStatus(),
        });
        return;
      case 'records':
        connection.records.push(message.routing);
        return;
      case 'update':
        return await this.#update(connection, message);
      case 'count':
        await this.#servers?.readTraffic(message.query);
        return this.#send(
          { kind: 'traffic', report: this.#reporter.report(message.query) },
          connection.socket,
        );
      case 'spawn':
        // Not awaited: health checks are answered meanwhile.
        void this.#spawn(connection, message.command);
        return;
      case 'retire':
        return this.#retire();
      case 'exit':
        this.#exit(0);
    }
  }

  async #update({ socket, records }: Connection, update: PlaneUpdate): Promise<void> {
    const servers = this.#servers;
    if (servers === null || this.#phase === 'retired') return;
    try {
      await servers.apply(records.splice(0), update);
      if (this.#phase === 'new') this.#beginServing();
    } catch (error) {
      if (this.#phase !== 'new') throw error;
      const { code, message } = toSwarmdError(error);
      this.#send({ kind: 'failed', code, message }, socket);
      this.#exit(1);
    }
    this.#send({ kind: 'applied', status: servers.status() }, socket);
  }

  #beginServing(): void {
    closeUnclaimed();
    renameSync(this.#path(this.#socketName), this.#path(CONTROL_SOCKET));
    this.#socketName = CONTROL_SOCKET;
    this.#enter('serving');
    try {
      writeFileSync(this.#path(PID_FILE), `${process.pid}\n`);
    } catch (error) {
      // A full disk must not keep names from resolving.
      this.#logs.log.warn('cannot record the id of the data-plane process', { error });
    }
  }

  async #spawn({ socket }: Connection, command: PlaneCommand): Promise<void> {
    try {
      closeAllOnExec();
      const pid = await launch(this.#dataDir, command, currentOffers());
      this.#send({ kind: 'spawned', pid, error: '' }, socket);
    } catch (error) {
      this.#send({ kind: 'spawned', pid: null, error: errorMessage(error) }, socket);
    }
  }

  #retire(): void {
    if (this.#phase === 'retired') return;
    this.#enter('retired');
    this.#servers?.retire();
    for (const { stopReceiving } of currentOffers()) stopReceiving?.();
    this.#daemon?.end();
  }

  #enter(phase: LifetimeFacts['phase']): void {
    this.#phase = phase;
    this.#phaseSinceMs = this.#clock.monotonicMs();
  }

  #check(): void {
    const nowMs = this.#clock.monotonicMs();
    if (executable === null || existsSync(executable)) this.#installedAtMs = nowMs;
    const step = nextStep({
      phase: this.#phase,
      inPhaseMs: nowMs - this.#phaseSinceMs,
      socket: this.#socketOwner(),
      hasDaemon: this.#daemon !== null,
      hasWork: this.#servers?.hasWork ?? false,
      hasConnections: this.#servers?.hasConnections ?? false,
      isMember: inodeOf(this.#path('identity.json')) !== 'missing',
      lock: readOrEmpty(this.#path(LOCK_FILE)),
      uninstalledMs: nowMs - this.#installedAtMs,
    });
    if (step === 'retire') this.#retire();
    else if (step === 'exit') this.#exit(0);
  }

  #socketOwner(): LifetimeFacts['socket'] {
    const inode = inodeOf(this.#path(this.#socketName));
    if (inode === 'missing') return 'none';
    // A failing disk is no reason to stop serving.
    return inode === 'unknown' || inode === this.#socketInode ? 'own' : 'other';
  }

  #exit(code: number): never {
    try {
      if (this.#socketOwner() === 'own') {
        if (this.#phase === 'serving') rmSync(this.#path(PID_FILE), { force: true });
        rmSync(this.#path(this.#socketName), { force: true });
      }
    } catch {
      // The next daemon copes with stale files.
    }
    process.exit(code);
  }
}

function inodeOf(path: string): number | 'missing' | 'unknown' {
  try {
    return statSync(path).ino;
  } catch (error) {
    return ['ENOENT', 'ENOTDIR'].includes(systemErrorCode(error) ?? '') ? 'missing' : 'unknown';
  }
}

/** One leader's attempt at an operation: the parts that its flows share. */
import { errorMessage, failedPrecondition, hasCode, SwarmdError } from '../../../base/errors.ts';
import type { NodeId } from '../../../model/ids.ts';
import { stopTimeMs } from '../../../model/pod.ts';
import {
  type Capture,
  holdsTasks,
  type ManagedVolume,
  type OperationPhase,
  type VolumeOperation,
} from '../../../model/volumes/objects.ts';
import type { CapturePolicy } from '../../../model/volumes/policy.ts';
import type { Captured, CaptureItem, Placed, RemoteRepository, Steps } from '../../../model/volumes/steps.ts';
import { repositoryOf } from '../../../model/volumes/target.ts';
import {
  holdObstacle,
  relocationRefusal,
  type StopStatus,
  usersStopped,
} from '../../planning/volumes/hold.ts';
import type { StateView } from '../../state/view.ts';
import { Meeting } from './meeting.ts';
import { captureRefusal, copiesOf } from '../../state/volume-conditions.ts';
import { afterCapture } from './core/content.ts';
import { hookOutcome } from './core/hooks.ts';
import { planSuccess, withNotes } from './core/outcomes.ts';
import { changeVolume, put, refOf, volumesOf } from './core/records.ts';
import { Job, type VolumeDependencies } from './job.ts';
import { compact } from '../../../base/compact.ts';
import { whyNotDialable } from '../../../model/network/overlay-report.ts';

/** How long an operation waits for a job, an image or a disruption budget. Its tasks run meanwhile. */
const OBSTACLE_MAX_MS = 10 * 60_000;
/** How much longer than their grace period tasks may take to stop. */
export const STOP_MARGIN_MS = 120_000;
const MEASURE_MS = 5_000;

/** A snapshot, and the volume that it is of or for. */
export interface Taken {
  readonly volume: ManagedVolume;
  readonly capture: Capture;
}

export function itemOf(volume: ManagedVolume): CaptureItem {
  return {
    volume: refOf(volume),
    key: volume.key,
    keep: [...new Set(volume.copies.map(({ snapshot }) => snapshot))],
  };
}

export class Run extends Job {
  readonly view: StateView;
  /** Whether the destination has refused to activate the data. */
  isUntouched = false;
  /** Of `post_backup`. */
  readonly hookFailures: string[] = [];
  readonly meeting: Meeting;
  readonly #first: VolumeOperation;
  readonly #notes: string[] = [];
  #preBackup: VolumeOperation['preBackup'];

  constructor(dependencies: VolumeDependencies, operation: VolumeOperation, runs: ReadonlyMap<string, Run>) {
    super(dependencies);
    this.meeting = new Meeting(this, runs);
    this.view = dependencies.view;
    this.#first = operation;
  }

  /** As stored now, with the notes and hook outcomes that its next write stores. */
  get operation(): VolumeOperation {
    const stored = this.view.get('volumeOperation', this.#first.id) ?? this.#first;
    return withNotes({ ...stored, ...compact({ preBackup: this.#preBackup }) }, this.#notes);
  }

  get volumes(): ManagedVolume[] {
    return volumesOf(this.view, this.#first);
  }

  note(...notes: readonly string[]): void {
    this.#notes.push(...notes);
  }

  async enter(phase: OperationPhase): Promise<void> {
    this.isAwaited = false;
    await this.write(() => [
      put('volumeOperation', { ...this.operation, phase, phaseSince: this.dependencies.nowMs() }),
    ]);
  }

  async change(of: (volume: ManagedVolume) => Partial<ManagedVolume>): Promise<void> {
    await this.write(() => this.volumes.flatMap((volume) => changeVolume(volume, of(volume))));
  }

  async succeed(placed?: readonly Placed[]): Promise<void> {
    await this.write(() => {
      this.requireDestination();
      return planSuccess(this.view, this.operation, this.dependencies.nowMs(), placed);
    });
  }

  /** The service may have changed since the request, and so may the node. */
  requireDestination(): void {
    const refusal = relocationRefusal(this.view, this.operation);
    if (refusal !== null) throw failedPrecondition(refusal);
  }

  /** Waits until the tasks have stopped. Until the result is disposed, a task that may write again aborts the run. */
  async hold(): Promise<Disposable> {
    if (!holdsTasks(this.operation)) await this.enter('holding');
    await this.until(() => {
      this.requireDestination();
      return holdObstacle(this.view, this.operation);
    }, OBSTACLE_MAX_MS);
    const status = (): StopStatus => usersStopped(this.view, this.operation, this.dependencies.planTime());
    const waitsFor = (): string | null => status().waitsFor || null;
    const graceMs = Math.max(
      0,
      ...Array.from(this.view.tasksOfNode(this.#first.fromNode), ({ spec }) => stopTimeMs(spec)),
    );
    await this.until(() => (status().wakeAt === null ? waitsFor() : null), graceMs + STOP_MARGIN_MS);
    const fenceMs = Math.max(0, (status().wakeAt ?? 0) - this.dependencies.nowMs());
    await this.until(waitsFor, fenceMs + graceMs + STOP_MARGIN_MS);
    this.note(...status().notes);
    this.isAwaited = true;
    return this.guard(waitsFor);
  }

  /** The time is from before the request, so it never claims more than the snapshot has. */
  async capture(mode: CapturePolicy['mode'], item = itemOf, runsHooks = false): Promise<Taken[]> {
    const { id: operationId, fromNode, capture } = this.#first;
    if (capture.mode === 'live') await this.meeting.reach('quiet');
    const [volumes, at] = [this.volumes, this.dependencies.nowMs()];
    // A task may be deleted during a long upload.
    const earlier = [...this.view.tasksOfNode(fromNode)];
    const {
      captured,
      pausedMs,
      warnings,
      hookFailures = [],
      preparedTasks = [],
    } = await this.step(fromNode, 'capture', {
      items: volumes.map(item),
      capture: { ...capture, mode },
      runsHooks,
      ...(mode === 'pause' && this.meeting.moment()),
    });
    this.note(...warnings);
    this.hookFailures.push(...hookFailures);
    if (runsHooks) {
      const prepared = [...earlier, ...this.view.tasksOfNode(fromNode)].filter(({ id }) =>
        preparedTasks.includes(id),
      );
      this.#preBackup = Object.fromEntries(
        volumes.flatMap((one) => {
          const outcome = hookOutcome(this.view, one, prepared);
          return outcome === undefined ? [] : [[one.id, outcome]];
        }),
      );
    }
    if (pausedMs > 0)
      this.note(
        `the writers of ${volumes.map(({ name }) => name).join(', ')} were paused for ${pausedMs} ms`,
      );
    const taken: Taken[] = [];
    for (const [index, volume] of volumes.entries()) {
      const one = captured[index];
      if (one === undefined) throw new SwarmdError('CORRUPT', `volume ${volume.name} was not captured`);
      const { labels, snapshot, sizeBytes } = one;
      taken.push({
        volume: { ...volume, labels, ...(await this.#afterCapture(volume, one)) },
        capture: { snapshot, sizeBytes, at, operationId },
      });
    }
    await this.change((stored) => {
      const { labels, content, keptBackup, refill } =
        taken.find(({ volume }) => volume.id === stored.id)?.volume ?? stored;
      if (keptBackup !== stored.keptBackup)
        this.note(`${stored.name} has none of its earlier files, so backup ${keptBackup} is kept`);
      return { ...(content?.loss === undefined && { labels }), ...compact({ content, keptBackup, refill }) };
    });
    const refusal = captureRefusal(this.view, this.volumes, this.#first.kind);
    if (refusal === null) return taken;
    // A restore with restic alone would take them for the latest backups.
    for (const one of taken) {
      const { volume, remote } = item(one.volume);
      if (remote === undefined) continue;
      await this.step(fromNode, 'forget', {
        volume,
        remote,
        snapshots: [one.capture.snapshot],
        isWriter: true,
      }).catch(() => this.note(`snapshot ${one.capture.snapshot} is left at the target`));
    }
    throw failedPrecondition(refusal);
  }

  /** A volume that may have been refilled displaces its standby copy only once that has become kept data. */
  async #afterCapture(volume: ManagedVolume, captured: Captured): Promise<ReturnType<typeof afterCapture>> {
    const changes = afterCapture(this.view, volume, captured, this.dependencies.nowMs());
    const [{ refill, ...rest }, [copy]] = [changes, copiesOf(this.view, volume)];
    const { name, nodeId, key, content } = volume;
    if (!copy || !content || !refill || refill.alertedAt === volume.refill?.alertedAt) return changes;
    try {
      const { snapshot, sizeBytes } = copy;
      const { keptAs } = await this.step(nodeId, 'keep', {
        volume: refOf(volume),
        source: { key },
        snapshot,
        sizeBytes,
      });
      this.note(`${name} may have lost files since its last capture, so its last copy is kept as ${keptAs}`);
      return { ...rest, refill: { ...refill, keptAs } };
    } catch (error) {
      if (this.signal.aborted || hasCode(error, 'UNAVAILABLE', 'TIMEOUT', 'CANCELLED')) throw error;
      this.note(`the last copy of ${name} could not be kept as a volume: ${errorMessage(error)}`);
      return { ...rest, content: { ...content, loss: 'Refilled' } };
    }
  }

  /** Has a node mirror the owner's repositories. The copies that it holds stay whole meanwhile. */
  async pull(nodeId: NodeId, taken: readonly Taken[]): Promise<void> {
    for (const { volume, capture } of taken) {
      const owner = this.view.get('node', volume.nodeId);
      const address = owner?.manager?.address ?? owner?.rpcAddress;
      if (address === undefined)
        throw failedPrecondition(`node ${volume.hostname} has no address for other nodes`);
      const obstacle = owner && whyNotDialable(owner.description);
      if (obstacle) {
        throw failedPrecondition(
          `cannot copy ${volume.name} from ${volume.hostname}: ${obstacle}; use a backup and a restore instead`,
        );
      }
      await this.step(nodeId, 'pull', {
        volume: refOf(volume),
        from: { nodeId: volume.nodeId, hostname: volume.hostname, address },
        snapshot: capture.snapshot,
        keep: volume.copies.flatMap((copy) => (copy.nodeId === nodeId ? copy.snapshot : [])),
        isUrgent: holdsTasks(this.operation),
      });
    }
  }

  measure(nodeId: NodeId): Promise<Steps['measure']['result']> {
    return this.step(nodeId, 'measure', {
      names: this.#first.volumes.map(({ name }) => name),
      withinMs: MEASURE_MS,
    });
  }

  repository({ target: name, path }: { readonly target: string; readonly path: string }): RemoteRepository {
    const target = this.view.get('backupTarget', name);
    if (target === undefined) throw failedPrecondition(`backup target ${name} was removed`);
    return repositoryOf(target, path);
  }
}

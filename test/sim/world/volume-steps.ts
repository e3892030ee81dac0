/** The steps of volume operations on the volumes of simulated engines. They take time, and fail as the engine does. */
import { SwarmdError } from '../../../src/base/errors.ts';
import type { Captured, StepRequest } from '../../../src/model/volumes/steps.ts';
import { type StepRunner, volumesOf } from '../../../src/worker/volumes/step-server.ts';
import { FakeDisk, FakeVolumeNodes } from '../../support/fakes/volume-nodes.ts';
import type { Machine, World } from './manager-host.ts';
import { namedVolumes, type Volume, type Wipe, writes } from './runtime.ts';
import { EPOCH_MS, type Process } from './virtual-time.ts';

type Content = readonly string[];

/** The wipe that a snapshot's content descends from. */
export const wipeOf = new WeakMap<Content, Wipe | undefined>();

/** Presents an engine's volumes to the fake steps. It stores only what was set aside. */
class EngineVolumes extends Map<string, Content> {
  machine!: Machine;

  override get(name: string): Content | undefined {
    const volume = this.machine.engine.volumes.get(name);
    if (volume?.isLocal !== true) return undefined;
    const content = [...volume.writers];
    wipeOf.set(content, volume.wipe);
    return content;
  }

  override has(name: string): boolean {
    return this.get(name) !== undefined;
  }

  override set(name: string, content: Content): this {
    if (name.includes('.kept-')) {
      this.machine.engine.kept.add(name);
      return super.set(name, content);
    }
    this.machine.engine.volumes.set(name, {
      isLocal: true,
      writers: new Set(content),
      isOutdated: true,
      wipe: wipeOf.get(content),
    });
    return this;
  }

  override delete(name: string): boolean {
    this.machine.engine.observer?.settingAside(name);
    return this.machine.engine.volumes.delete(name);
  }
}

class EngineDisk extends FakeDisk<Content> {
  override readonly volumes = new EngineVolumes();
  readonly #births = new Map<Volume | undefined, number>();

  isEmpty(name: string): boolean {
    return this.volumes.get(name)?.length === 0;
  }

  /** What a capture finds of the volume's directory. */
  describe(name: string): Partial<Captured> & Pick<Captured, 'createdAt'> {
    const { engine, engineId } = this.volumes.machine;
    const createdAt = `${engineId} ${this.#births.getOrInsert(engine.volumes.get(name), this.#births.size)}`;
    const bornAt = engine.volumes.get(name)?.wipe?.at ?? 1;
    const files = { count: 100, oldestAt: bornAt, newestAt: bornAt };
    return { createdAt, files, ...(this.isEmpty(name) && { sizeBytes: 0 }) };
  }
}

/** Whether a container runs on the volume, and may write it. */
export function isWritten({ engine }: Machine, name: string): boolean {
  return engine.running().some((container) => writes(container, name));
}

export class VolumeSteps extends FakeVolumeNodes<Content> {
  readonly #world: Pick<World, 'time' | 'dice' | 'note'>;
  readonly #byEngine = new Map<string, EngineDisk>();
  readonly #daemons = new Map<string, { readonly machine: Machine; readonly process: Process }>();

  constructor(world: Pick<World, 'time' | 'dice' | 'note'>) {
    super();
    this.#world = world;
    this.mayPull = (_volume, owner) => this.#daemons.get(owner)?.process.alive === true;
    this.isInUse = (nodeId, name) =>
      (this.#daemons.get(nodeId)?.machine.engine.running() ?? [])
        .flatMap(namedVolumes)
        .some(({ source }) => source === name);
  }

  /** For one life of a machine's daemon. */
  serve(machine: Machine, process: Process): StepRunner {
    const { time, dice, note } = this.#world;
    const { engine, nodeId } = machine;
    const disk = this.#byEngine.getOrInsertComputed(machine.engineId, () => new EngineDisk());
    disk.volumes.machine = machine;
    this.disks.set(nodeId, disk);
    this.#daemons.set(nodeId, { machine, process });
    const run = this.runner(nodeId);
    const pause = async ({ step }: StepRequest, signal: AbortSignal): Promise<void> => {
      await time.sleep(dice.below(dice.oneOf(50, 50, 1_500)), process, step);
      signal.throwIfAborted();
      if (engine.fake.outage || dice.chance(engine.state.failure))
        throw new SwarmdError('UNAVAILABLE', `failed to ${step}`);
    };
    return async (request, signal, onProgress) => {
      await pause(request, signal);
      let result = await run(request, signal, onProgress);
      const names = volumesOf(request).map(({ name }) => name);
      if (result !== null && 'captured' in result)
        result = {
          ...result,
          captured: result.captured.map((one, i) => ({ ...one, ...disk.describe(names[i] ?? '') })),
        };
      if (request.step === 'activate' && result !== null && 'keptAs' in result) {
        const at = EPOCH_MS + time.nowMs;
        const placed = request.params.items.map(({ volume: { id, name } }) => ({
          id,
          at,
          createdAt: disk.describe(name).createdAt,
        }));
        result = { ...result, placed };
      }
      note(`engine: ${request.step} ${names.join()} on ${machine.name}`);
      // Whatever was captured beside a writer is out of date at once. An emptied volume stays so until a task starts.
      for (const name of names)
        if (isWritten(machine, name) && !disk.isEmpty(name))
          engine.volumes.get(name)?.writers.add(`write ${time.events}`);
      await pause(request, signal);
      return result;
    };
  }
}

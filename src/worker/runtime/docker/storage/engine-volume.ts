/** A volume as the engine describes it. */
import type Dockerode from 'dockerode';
import type { DockerEngine } from '../engine.ts';

export type Volume = Pick<Dockerode.VolumeInspectInfo, 'Name' | 'Driver' | 'Mountpoint'> & {
  readonly Options?: Readonly<Record<string, string>> | null;
  readonly Labels?: Readonly<Record<string, string>> | null;
};

export function inspectVolume(engine: DockerEngine, name: string, signal: AbortSignal): Promise<Volume> {
  return engine.call(`inspect volume ${name}`, signal, (abortSignal) =>
    engine.reads.getVolume(name).inspect({ abortSignal } as object),
  );
}

/** What the steps need from the runtime that has a volume. */
import type { Stats } from 'node:fs';
import type { Socket } from 'node:net';
import type { Labels } from '../../../model/meta.ts';
import type { VolumeRef } from '../../../model/volumes/steps.ts';

export interface StoredVolume {
  readonly name: string;
  readonly labels: Labels;
  /** Null if the daemon cannot read its files. */
  readonly directory: string | null;
  /** Where tasks get the directory from, if that may lack the mounts below it. */
  readonly boundAt?: string;
  /** The path that its driver options bind. */
  readonly device?: string;
  /** Its data is this path of the machine, which has no links. `directory` leads there too. */
  readonly hostPath?: string;
  /** `directory` is a single file. */
  readonly isFile?: boolean;
  /** A person or a build, and no task, has put the first files into the bound directory. */
  readonly isPrefilled?: true;
  /** Why its directory cannot be replaced, or read. */
  readonly unmovable?: string;
}

export type ReadableVolume = StoredVolume & { readonly directory: string };

/** A running container or process task that mounts a volume. */
export interface VolumeUser {
  readonly id: string;
  /** For messages, such as `container web`. */
  readonly title: string;
  /** '' if it is no task. */
  readonly taskId: string;
  readonly writes: boolean;
}

/** A paused container, or a stopped process, as one line that says how to resume it. */
export type PauseEntry = string;

export interface EngineHost {
  /** Fails unless the engine's paths are those of the daemon. */
  dataRoot(signal: AbortSignal): Promise<string>;
  /** Also those of stopped containers. */
  writtenPaths(signal: AbortSignal): Promise<string[]>;
  /** The title of a running container that binds the path, and has another directory than this one. */
  userOfOther(path: string, found: Pick<Stats, 'dev' | 'ino'>, signal: AbortSignal): Promise<string | null>;
  /** Removes the volume if it has `o: bind`, which deletes no file. */
  removeBound(name: string, signal: AbortSignal): Promise<void>;
}

export interface VolumeStore {
  readonly host?: EngineHost;
  find(name: string, signal: AbortSignal): Promise<StoredVolume | null>;
  /** Returns the directory. The volume may exist. */
  create(name: string, labels: Labels): Promise<string>;
  /** Removes the stopped tasks that keep a volume from being removed. Fails if something else does. */
  release(name: string, signal: AbortSignal): Promise<void>;
  removeIfEmpty(name: string): Promise<void>;
  /** Creates a directory on the volumes' file system, for a clone or for staging. */
  scratch(key: string): Promise<string>;
  /** False if another program has removed it. It waits for a removal that is under way. */
  hasScratch(key: string): Promise<boolean>;
  /** Without a key, removes all. */
  removeScratch(key?: string): Promise<void>;
  /** A directory on the volumes' file system. */
  root(signal: AbortSignal): Promise<string>;
  /** `withParents` adds those that bind a directory above a host path. */
  users(volumes: readonly StoredVolume[], signal: AbortSignal, withParents?: boolean): Promise<VolumeUser[]>;
  /** What of these users is not paused. */
  unpaused(users: readonly VolumeUser[], signal: AbortSignal): Promise<PauseEntry[]>;
  pause(entry: PauseEntry): Promise<void>;
  /** Succeeds if it runs, or has ended. */
  resume(entry: PauseEntry): Promise<void>;
  /** A connection on which the pause's watchdog can resume containers. */
  connect?(signal: AbortSignal): Promise<Socket>;
}

export type StoreOf = (runtime: VolumeRef['runtime']) => VolumeStore;

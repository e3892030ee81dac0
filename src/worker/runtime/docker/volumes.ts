/**
 * Reports an engine's named volumes, and warns of mount options that an existing volume ignores. Never changes an
 * existing volume.
 *
 * The list is cached until the engine reports a change, because listing queries every volume plugin.
 */
import { readdir } from 'node:fs/promises';
import type Dockerode from 'dockerode';
import { REPORTED_VOLUMES_MAX } from '../../../model/placement/local-volumes.ts';
import { type NodeVolumes, STACK_LABEL } from '../../../model/objects.ts';
import type { Mount } from '../../../model/spec.ts';
import { parseAnonymous } from '../../../model/stack/project.ts';
import { isLocalStorage, isNamedVolume } from '../../../model/volumes/mounts.ts';
import type { DockerEngine } from './engine.ts';
import { statusOf } from './errors.ts';
import { FILES_VOLUME_PREFIX } from './files.ts';
import { TASK_VOLUME_PREFIX } from './storage/plan.ts';

/** A volume as the engine describes it. */
export interface EngineVolume extends Pick<Dockerode.VolumeInspectInfo, 'Name' | 'Driver'> {
  readonly Options?: Readonly<Record<string, string>> | null;
  readonly Labels?: Readonly<Record<string, string>> | null;
  readonly CreatedAt?: string;
  readonly Mountpoint?: string;
}

/** The names that the engine gives. */
export const ANONYMOUS = /^[0-9a-f]{64}$/;

/** Of the volumes that hold a clone or staged data for a while. */
export const SCRATCH_VOLUME_PREFIX = 'swarmd-scratch-';

export const COMPOSE_PROJECT = 'com.docker.compose.project';

/** The stack or Compose project for which a volume was created; '' for none. */
export function ownerOf({ Labels }: Pick<EngineVolume, 'Labels'>): string {
  return Labels?.[STACK_LABEL] ?? Labels?.[COMPOSE_PROJECT] ?? '';
}

/** What the node reports of its engine's volumes. */
export function volumeReport(engineId: string, volumes: readonly EngineVolume[]): NodeVolumes {
  const createdAt = ({ CreatedAt = '' }: EngineVolume): number => Date.parse(CreatedAt) || 0;
  // Anonymous volumes pile up, and must not push named ones out of the report.
  const rank = ({ Name }: EngineVolume): number => (parseAnonymous(Name) === null ? 0 : 1);
  const named = volumes
    .filter(
      ({ Name }) =>
        !ANONYMOUS.test(Name) &&
        ![FILES_VOLUME_PREFIX, TASK_VOLUME_PREFIX, SCRATCH_VOLUME_PREFIX].some((one) => Name.startsWith(one)),
    )
    .sort((a, b) => rank(a) - rank(b) || createdAt(b) - createdAt(a) || (a.Name < b.Name ? -1 : 1));
  const names = (isLocal: boolean): string[] =>
    named
      .filter(
        ({ Driver, Options }) => isLocalStorage({ driver: Driver, driverOptions: Options ?? {} }) === isLocal,
      )
      .slice(0, REPORTED_VOLUMES_MAX)
      .map(({ Name }) => Name)
      .sort();
  return { engineId, local: names(true), other: names(false) };
}

/**
 * A warning if the engine ignores a mount's driver or options because the volume exists with different ones; else null.
 * It omits option values, which may contain passwords.
 */
export function staleOptionsWarning({ volume = {} }: Mount, existing: EngineVolume): string | null {
  const { driver = '', driverOptions = {}, labels = {} } = volume;
  // A stack's own volume without options must be a plain one; any other mount without options accepts any volume.
  if (driver === '' && Object.keys(driverOptions).length === 0 && labels[STACK_LABEL] === undefined)
    return null;
  const options = existing.Options ?? {};
  const untagged = (name: string): string => name.replace(/:latest$/, '') || 'local';
  const keys = [...new Set([...Object.keys(options), ...Object.keys(driverOptions)])].sort();
  const changed = [
    ...(untagged(driver) === untagged(existing.Driver) ? [] : ['driver']),
    ...keys.filter((key) => options[key] !== driverOptions[key]),
  ];
  if (changed.length === 0) return null;
  return `volume ${existing.Name} keeps its old options on this node, which differ in ${changed.join(', ')}; give the volume a new name to use the new ones`;
}

/** An engine loads a plugin that appears here only once it is named, or when volumes are listed. */
const PLUGIN_DIRECTORIES = ['/run/docker/plugins', '/etc/docker/plugins', '/usr/lib/docker/plugins'];

/** The volumes of one engine. */
export class DockerVolumes {
  readonly #engine: DockerEngine;
  readonly #pluginDirectories: readonly string[];
  readonly #abort = new AbortController();
  #report: NodeVolumes | undefined;
  /** The engine's id while its events are followed. */
  #engineId: string | null = null;
  #isStale = true;
  #pluginFiles = '';
  #refreshing: Promise<void> | null = null;

  constructor(engine: DockerEngine, pluginDirectories: readonly string[] = PLUGIN_DIRECTORIES) {
    this.#engine = engine;
    this.#pluginDirectories = pluginDirectories;
  }

  /** The current list, or the cached one if the engine does not respond before `signal` aborts. */
  async report(signal: AbortSignal): Promise<NodeVolumes | undefined> {
    const files = (
      await Promise.all(this.#pluginDirectories.map((path) => readdir(path).catch(() => [])))
    ).join();
    this.#isStale ||= files !== this.#pluginFiles;
    this.#pluginFiles = files;
    if (this.#isStale) this.#refreshing ??= this.#refresh().finally(() => (this.#refreshing = null));
    const refreshing = this.#refreshing;
    if (refreshing !== null)
      await this.#engine.call('list volumes', signal, () => refreshing).catch(() => {});
    return this.#report;
  }

  /** Asks the engine, not the cached list. */
  async find(name: string, signal: AbortSignal): Promise<EngineVolume | null> {
    return await this.#engine.call(`inspect volume ${name}`, signal, (abortSignal) =>
      this.#engine.reads
        .getVolume(name)
        .inspect({ abortSignal } as object)
        .catch((error: unknown) => (statusOf(error) === 404 ? null : Promise.reject(error as Error))),
    );
  }

  /** The names that contain this text. */
  async search(text: string, signal: AbortSignal): Promise<string[]> {
    const filters = JSON.stringify({ name: [text] });
    const { Volumes }: { Volumes: readonly EngineVolume[] | null } = await this.#engine.call(
      'list volumes',
      signal,
      (abortSignal) => this.#engine.reads.listVolumes({ filters, abortSignal }),
    );
    return (Volumes ?? []).map(({ Name }) => Name);
  }

  async create(name: string, labels: Readonly<Record<string, string>>, signal: AbortSignal): Promise<void> {
    await this.#engine.call(`create volume ${name}`, signal, (abortSignal) =>
      this.#engine.changes.createVolume({ Name: name, Labels: { ...labels }, abortSignal }),
    );
  }

  /** Warnings about mounts whose volume exists with other options. */
  async warnings(mounts: readonly Mount[], signal: AbortSignal): Promise<string[]> {
    const warnings = new Set<string>();
    for (const mount of mounts) {
      const { source = '', volume } = mount;
      if (!isNamedVolume(mount) || volume === undefined) continue;
      const existing = await this.find(source, signal);
      const warning = existing && staleOptionsWarning(mount, existing);
      if (warning !== null) warnings.add(warning);
    }
    return [...warnings];
  }

  async close(): Promise<void> {
    this.#abort.abort();
    await this.#refreshing;
  }

  async #refresh(): Promise<void> {
    const { signal } = this.#abort;
    this.#isStale = false;
    try {
      const engineId = this.#engineId ?? (await this.#follow(signal));
      const { Volumes } = await this.#engine.json<{ Volumes: EngineVolume[] | null }>(
        'GET',
        '/volumes',
        signal,
      );
      this.#report = volumeReport(engineId, Volumes ?? []);
    } catch {
      // The engine's outage is reported elsewhere; the next report tries again.
      this.#isStale = true;
    }
  }

  /** Follows the creation and removal of volumes until the engine stops. Returns its id. */
  async #follow(signal: AbortSignal): Promise<string> {
    const { ID = '' } = await this.#engine.json<{ ID?: string }>('GET', '/info', signal);
    const filters = JSON.stringify({ type: ['volume'], event: ['create', 'destroy', 'prune'] });
    const stream = await this.#engine.stream('volume events', signal, {
      method: 'GET',
      path: '/events',
      query: { filters },
    });
    const lost = (): void => {
      this.#engineId = null;
      this.#isStale = true;
    };
    stream
      .on('data', () => (this.#isStale = true))
      .on('error', lost)
      .on('close', lost);
    this.#engineId = ID;
    return ID;
  }
}

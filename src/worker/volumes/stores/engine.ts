/**
 * The volumes of an engine on this machine. Scratch directories are volumes too: only that puts them on the right file
 * system wherever the engine keeps its data.
 */
import { hash } from 'node:crypto';
import { once } from 'node:events';
import { access, chmod, realpath } from 'node:fs/promises';
import { connect } from 'node:net';
import { dirname, join } from 'node:path';
import type { Clock } from '../../../base/clock.ts';
import { failedPrecondition, hasCode } from '../../../base/errors.ts';
import type { Logger } from '../../../base/log.ts';
import type { TaskId } from '../../../model/ids.ts';
import { requestText } from '../../images/engine.ts';
import { taskOfListed, ownName, shapeOfContainer } from '../../runtime/docker/ownership.ts';
import { DockerContainers } from '../../runtime/docker/containers.ts';
import { DockerEngine, engineAddress } from '../../runtime/docker/engine.ts';
import { requestPause } from '../../runtime/docker/pause-request.ts';
import { SUBPATHS_ROOT } from '../../runtime/docker/storage/host-mounts.ts';
import { DockerVolumes, type EngineVolume, SCRATCH_VOLUME_PREFIX } from '../../runtime/docker/volumes.ts';
import { isEmpty, NEVER, removeTree } from '../disk.ts';
import { withoutDeadlock } from './freezer.ts';
import type { StoredVolume, VolumeStore, VolumeUser } from './types.ts';
import { bindsDirectory } from '../../../model/workload/volumes.ts';
import { ADOPTED_LABEL, dataNameOf, dataVolumeOf } from '../../runtime/docker/anonymous-volumes.ts';
import { TASK_LABEL } from '../../../model/slots/kept-container.ts';
import { type Container, engineHost, listResolved, OUT_OF_REACH, titleOf } from './engine-paths.ts';
import { reaches } from './sources.ts';

async function stored(volume: EngineVolume, isOnThisMachine: boolean): Promise<StoredVolume> {
  const { Name: name, Driver, Mountpoint = '' } = volume;
  const { device = '', o = '' } = volume.Options ?? {};
  const base = { name, labels: volume.Labels ?? {} };
  const unreadable = (unmovable: string): StoredVolume => ({ ...base, directory: null, unmovable });
  if (Driver !== 'local') return unreadable(`the plugin ${Driver} keeps its data`);
  const isBind = bindsDirectory(volume.Options ?? {});
  if (device !== '' && !isBind) return unreadable('its driver options mount another file system');
  const isVisible = await access(dirname(Mountpoint)).then(
    () => isOnThisMachine,
    () => false,
  );
  if (!isVisible) return unreadable(OUT_OF_REACH);
  if (isBind)
    return {
      ...base,
      directory: await realpath(device).catch(() => null),
      device,
      unmovable: `its driver options bind ${device}`,
      ...(!o.split(',').includes('rbind') && { boundAt: Mountpoint }),
    };
  const hasOptions = Object.keys(volume.Options ?? {}).length > 0;
  return { ...base, directory: Mountpoint, ...(hasOptions && { unmovable: 'it has driver options' }) };
}

function asUser(container: Container, volumes: readonly StoredVolume[], withParents: boolean): VolumeUser[] {
  const { Id: id, Labels: labels, Mounts } = container;
  const mounts = Mounts.filter(({ Name, Source }) =>
    volumes.some((one) => Name === one.name || reaches(Source, one, withParents)),
  );
  if (mounts.length === 0) return [];
  const subpaths = Mounts.filter(({ Source }) => Source.startsWith(`${SUBPATHS_ROOT}/`));
  const member = (taskOfListed(container) ?? '') as TaskId;
  const taskId = shapeOfContainer(ownName(container.Names), labels)?.taskId ?? member;
  return [{ id, taskId, title: titleOf(container), writes: [...mounts, ...subpaths].some(({ RW }) => RW) }];
}

export function engineStore(
  host: string,
  dataDir: string,
  { clock, log }: { readonly clock: Clock; readonly log: Logger },
): VolumeStore {
  // It is never started, so it follows no events.
  const engine = new DockerEngine(host, { clock, log, labels: [], onEvent() {}, onConnected() {} });
  const [volumes, containers] = [new DockerVolumes(engine), new DockerContainers(engine)];
  const { socketPath = '' } = engineAddress(host);
  const prefix = `${SCRATCH_VOLUME_PREFIX}${hash('sha256', dataDir).slice(0, 8)}-`;
  const remove = (path: string): Promise<unknown> =>
    requestText(host, 'DELETE', path, NEVER).catch((error: unknown) => {
      if (!hasCode(error, 'NOT_FOUND')) throw error;
    });
  /** The engine refuses a change that is needless, or whose container has ended. */
  const setPaused = async (id: string, isPaused: boolean): Promise<void> => {
    try {
      await requestPause(engine, id, isPaused, NEVER);
    } catch (error) {
      const state = (await containers.inspect(id, NEVER))?.State;
      if (state?.Status === (isPaused ? 'running' : 'paused')) throw error;
    }
  };
  const scratchOf = (one: EngineVolume): Promise<StoredVolume> =>
    stored({ ...one, Options: null }, socketPath !== '');
  /** The name, and that of the volume that it points to. */
  const namesOf = async (name: string): Promise<string[]> => {
    const found = await volumes.find(encodeURIComponent(name), NEVER);
    return [...new Set([name, found === null ? name : dataNameOf(found)])];
  };
  const store: VolumeStore = {
    host: {
      ...engineHost(engine, containers, socketPath !== ''),
      async removeBound(name, signal) {
        if ((await store.find(name, signal))?.device === undefined) return;
        await store.release(name, signal);
        await remove(`/volumes/${name}`);
      },
    },
    async find(name, signal) {
      const found = await volumes.find(encodeURIComponent(name), signal);
      const data = await dataVolumeOf(found, (one) => volumes.find(one, signal));
      // A copy has the data itself, and must not point to another volume.
      const { [ADOPTED_LABEL]: _pointer, ...Labels } = found?.Labels ?? {};
      return data && (await stored({ ...data, Name: name, Labels }, socketPath !== ''));
    },
    async create(name, labels) {
      for (const one of await namesOf(name)) await volumes.create(one, labels, NEVER);
      const { directory = null, unmovable } = (await store.find(name, NEVER)) ?? {};
      if (directory !== null && unmovable === undefined) return directory;
      throw failedPrecondition(`cannot fill volume ${name}: ${unmovable ?? 'another program removed it'}`);
    },
    async release(name, signal) {
      const all = await engine.json<Container[]>('GET', '/containers/json?all=1', signal);
      const names = await namesOf(name);
      const holders = all.filter(({ Mounts }) => Mounts.some(({ Name = '' }) => names.includes(Name)));
      const foreign = holders.find((one) => one.Labels[TASK_LABEL] === undefined);
      if (foreign !== undefined)
        throw failedPrecondition(
          `the stopped ${titleOf(foreign)} still has volume ${name}; remove that container`,
        );
      for (const { Id } of holders) await remove(`/containers/${Id}`);
    },
    async removeIfEmpty(name) {
      const directory = (await store.find(name, NEVER))?.directory ?? null;
      if (directory !== null && (await isEmpty(directory)))
        for (const one of await namesOf(name)) await remove(`/volumes/${one}`);
    },
    async scratch(key) {
      // `docker volume prune` spares volumes with options. These have no effect, because nothing mounts it.
      const body = { Name: prefix + key, DriverOpts: { type: 'tmpfs', device: 'tmpfs' } };
      const created = await engine.json<EngineVolume>('POST', '/volumes/create', NEVER, body);
      const { directory, unmovable } = await scratchOf(created);
      if (directory === null) throw failedPrecondition(unmovable ?? '');
      await chmod(directory, 0o700);
      return directory;
    },
    hasScratch: async (key) => (await volumes.find(prefix + key, NEVER)) !== null,
    async removeScratch(key) {
      const all =
        key === undefined
          ? (await engine.json<{ Volumes: EngineVolume[] | null }>('GET', '/volumes', NEVER)).Volumes
          : [await volumes.find(prefix + key, NEVER)];
      for (const one of all ?? []) {
        if (one === null || !one.Name.startsWith(prefix)) continue;
        // The engine blocks calls about other volumes while it deletes files.
        const { directory } = await scratchOf(one);
        if (directory !== null) await removeTree(join(directory, 'data'));
        await remove(`/volumes/${one.Name}`);
      }
    },
    root: async (signal) =>
      join((await engine.json<{ DockerRootDir: string }>('GET', '/info', signal)).DockerRootDir, 'volumes'),
    async users(wanted, signal, withParents = false) {
      const running = wanted.some(({ hostPath }) => hostPath !== undefined)
        ? await listResolved(engine, signal)
        : await engine.json<Container[]>('GET', '/containers/json', signal);
      return running.flatMap((one) => asUser(one, wanted, withParents));
    },
    async unpaused(users, signal) {
      const found = await Promise.all(users.map(({ id }) => containers.inspect(id, signal)));
      return found.flatMap((one) => (one?.State.Status === 'running' ? one.Id : []));
    },
    // Only an inspection shows the deadlock.
    pause: (id) =>
      withoutDeadlock(
        id,
        setPaused(id, true).then(() => containers.inspect(id, NEVER)),
        clock,
      ),
    resume: (id) => withoutDeadlock(id, setPaused(id, false), clock),
    async connect(signal) {
      const socket = connect(socketPath).on('error', () => {});
      try {
        // The engine closes a connection that never had a request.
        socket.write('HEAD /_ping HTTP/1.1\r\nHost: docker\r\n\r\n');
        await engine.call('ping', signal, (inner) => once(socket, 'data', { signal: inner }));
        return socket.pause();
      } catch (error) {
        socket.destroy();
        throw error;
      }
    },
  };
  return store;
}

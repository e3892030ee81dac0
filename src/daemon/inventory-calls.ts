/** Serves the leader's calls about the volumes and images of this node. */
import { failedPrecondition } from '../base/errors.ts';
import {
  ABANDON_DIRECTORY_METHOD,
  CREATE_DIRECTORY_METHOD,
  type EngineInventory,
  INVENTORY_METHOD,
  type InventoryQuery,
  type NewDirectory,
  REMOVE_VOLUME_METHOD,
} from '../model/stack/project.ts';
import { UNOWNED_MODE } from '../model/volumes/whereabouts.ts';
import type { RpcHandlers } from '../rpc/types.ts';
import { requestText } from '../worker/images/engine.ts';
import { boundPaths, everWrittenPaths, vacantAmong } from '../worker/runtime/docker/bound-paths.ts';
import { databasesAmong, onFormerFiles } from '../worker/runtime/docker/data-inventory.ts';
import { hostUses } from '../worker/runtime/docker/host-uses.ts';
import {
  composeBinds,
  engineInventory,
  type EngineRequest,
  hasEngineVolume,
  removeEngineVolume,
} from '../worker/runtime/docker/inventory.ts';
import { seesProcessesOf } from '../worker/runtime/docker/liveness.ts';
import { usedImages } from '../worker/runtime/docker/used-images.ts';
import { hasVolume, removeVolume } from '../worker/runtime/process/volumes.ts';
import type { KnownDirectories } from '../worker/volumes/paths/known.ts';
import { resolveLinks } from '../worker/volumes/paths/links.ts';
import type { Sightings } from '../worker/volumes/paths/sightings.ts';

type NodeQuery = InventoryQuery & { readonly stackCreatedAt?: number };

/** Adds the methods to the handlers of a node's connection to the leader. */
export function withInventoryCalls(
  handlers: RpcHandlers,
  nodeId: string,
  { engineHost, dataDir }: { readonly engineHost: string | null; readonly dataDir: string },
  data?: { readonly directories: KnownDirectories; readonly sightings: Sightings },
): RpcHandlers {
  const engine = (signal: AbortSignal): EngineRequest => {
    if (engineHost === null) throw failedPrecondition('the node has no container engine');
    return (method, path) => requestText(engineHost, method, path, signal);
  };
  const calls: RpcHandlers['calls'] = {
    [INVENTORY_METHOD]: async (params, { signal }) => {
      const query = params as NodeQuery;
      const used = await usedImages(dataDir, query);
      const [held, ofCompose] = await Promise.all([
        engineInventory(engine(signal), nodeId, query, used),
        composeBinds(engine(signal), query.stack),
      ]);
      const bound = await boundPaths(dataDir, query.stack, ofCompose);
      const all = { ...held, boundPaths: bound, hostUses: await hostUses(dataDir, query.stack, vacantAmong) };
      const looksAtFiles = data !== undefined && seesProcessesOf(engineHost ?? '');
      const found = looksAtFiles
        ? await withData(engine(signal), { nodeId, dataDir }, query, all, data.sightings)
        : all;
      if (query.trees === undefined) return found;
      const { sameTrees } = await import('../worker/runtime/docker/same-trees.ts');
      return { ...found, sameTrees: await sameTrees(query.trees, signal) };
    },
    [ABANDON_DIRECTORY_METHOD]: async (params) => {
      const { name } = params as { name: string };
      const path = data?.sightings.pathOf(name);
      if (data === undefined || path === undefined) return false;
      const now = await data.sightings.inUse({ name, path });
      if ('found' in now && now.found === path) return false;
      // The engine rejects a bind whose source is missing.
      const { real } = await resolveLinks(path, () => everWrittenPaths(dataDir));
      const { pin } = await import('../worker/volumes/paths/pin.ts');
      await using _created = await pin(real, UNOWNED_MODE);
      await data.sightings.forget(name);
      return true;
    },
    [CREATE_DIRECTORY_METHOD]: async (params) => {
      if (data === undefined || !seesProcessesOf(engineHost ?? '')) return false;
      const { createNewDirectory } = await import('../worker/volumes/paths/new-directory.ts');
      return await createNewDirectory(dataDir, data.sightings, params as NewDirectory);
    },
    [REMOVE_VOLUME_METHOD]: async (params, { signal }) => {
      const volume = params as { stack: string | null; name: string };
      const { stack, name } = volume;
      // The user's files stay.
      await data?.directories.set(name);
      await data?.sightings.forget(name);
      if (stack !== null || (engineHost !== null && !(await hasVolume(dataDir, name))))
        return await removeEngineVolume(engine(signal), nodeId, volume);
      // Lists show the two as one, so a person may know of only one.
      if (engineHost !== null && (await hasEngineVolume(engine(signal), name)))
        throw failedPrecondition(
          `containers and process tasks each have their own data of this name; on that node, run "docker volume rm ${name}" or delete volumes/${name} in the data directory`,
        );
      await removeVolume(dataDir, name);
      return true;
    },
  };
  return { ...handlers, calls: { ...handlers.calls, ...calls } };
}

async function withData(
  request: EngineRequest,
  node: { readonly nodeId: string; readonly dataDir: string },
  { stack, stackCreatedAt, hostPaths = [] }: NodeQuery,
  held: EngineInventory,
  sightings: Sightings,
): Promise<EngineInventory> {
  const all = await sightings.ofStack(stack, stackCreatedAt);
  const misplaced = all.filter((one) => !('found' in one) || one.found !== one.path);
  const volumes = held.volumes.map(({ name }) => name);
  const [databases, outdated] = await Promise.all([
    databasesAmong(request, volumes, [
      ...(held.boundPaths ?? []),
      ...(held.hostUses ?? []).flatMap(({ paths }) => paths.map(({ name }) => name)),
      ...misplaced.flatMap((one) => ('found' in one ? one.found : [])),
    ]),
    onFormerFiles(request, { ...node, stack }, misplaced),
  ]);
  return {
    ...held,
    misplaced,
    databases,
    vacantPaths: await vacantAmong(hostPaths),
    outdatedContainers: [...(held.outdatedContainers ?? []), ...outdated],
  };
}

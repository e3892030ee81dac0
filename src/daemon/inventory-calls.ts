/** Serves the leader's calls about the volumes and images of this node. */
import { failedPrecondition } from '../base/errors.ts';
import { INVENTORY_METHOD, type InventoryQuery, REMOVE_VOLUME_METHOD } from '../model/stack/project.ts';
import type { RpcHandlers } from '../rpc/types.ts';
import { requestText } from '../worker/images/engine.ts';
import { boundPaths } from '../worker/runtime/docker/bound-paths.ts';
import {
  composeBinds,
  engineInventory,
  type EngineRequest,
  hasEngineVolume,
  removeEngineVolume,
} from '../worker/runtime/docker/inventory.ts';
import { usedImages } from '../worker/runtime/docker/used-images.ts';
import { hasVolume, removeVolume } from '../worker/runtime/process/volumes.ts';

/** Adds the methods to the handlers of a node's connection to the leader. */
export function withInventoryCalls(
  handlers: RpcHandlers,
  nodeId: string,
  { engineHost, dataDir }: { readonly engineHost: string | null; readonly dataDir: string },
  forgetDirectory?: (name: string) => Promise<void>,
): RpcHandlers {
  const engine = (signal: AbortSignal): EngineRequest => {
    if (engineHost === null) throw failedPrecondition('the node has no container engine');
    return (method, path) => requestText(engineHost, method, path, signal);
  };
  const calls: RpcHandlers['calls'] = {
    [INVENTORY_METHOD]: async (params, { signal }) => {
      const query = params as InventoryQuery;
      const used = await usedImages(dataDir, query);
      const [held, ofCompose] = await Promise.all([
        engineInventory(engine(signal), nodeId, query, used),
        composeBinds(engine(signal), query.stack),
      ]);
      const bound = await boundPaths(dataDir, query.stack, ofCompose);
      if (query.trees === undefined) return { ...held, boundPaths: bound };
      const { sameTrees } = await import('../worker/runtime/docker/same-trees.ts');
      return { ...held, boundPaths: bound, sameTrees: await sameTrees(query.trees, signal) };
    },
    [REMOVE_VOLUME_METHOD]: async (params, { signal }) => {
      const volume = params as { stack: string | null; name: string };
      const { stack, name } = volume;
      // The user's files stay.
      await forgetDirectory?.(name);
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

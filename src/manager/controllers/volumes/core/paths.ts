/** Tells a node which of a step's volumes are paths of its own machine. */
import { compact } from '../../../../base/compact.ts';
import { failedPrecondition } from '../../../../base/errors.ts';
import { nodeSupports } from '../../../../base/feature-level.ts';
import { isHome, isOfSystem, pathOn } from '../../../../model/volumes/directories.ts';
import type { VolumeRef } from '../../../../model/volumes/steps.ts';
import type { StateView } from '../../../state/view.ts';
import { directoryOn } from './adoption.ts';

/** The members by which a step's parameters name volumes. */
interface Naming {
  readonly volume?: VolumeRef;
  readonly item?: Naming;
  readonly items?: readonly Naming[];
  readonly names?: readonly string[];
}

function withPath(view: StateView, nodeId: string, ref: VolumeRef): VolumeRef {
  const [node, directory] = [view.get('node', nodeId), view.get('managedVolume', ref.id)?.directory];
  if (node === undefined || directory === undefined || !isHome(directory.home, node)) return ref;
  if (!nodeSupports(node, 'backupOptions'))
    throw failedPrecondition('upgrade swarmd there to work on its directories');
  const targets = [...view.all('backupTarget')].map(({ url }) => url).filter((url) => url.startsWith('/'));
  return {
    ...ref,
    ...(targets.length > 0 && { targets }),
    ...compact({ path: directory.path, isFile: directory.isFile }),
  };
}

export function withPaths<Params extends object>(view: StateView, nodeId: string, params: Params): Params {
  const { volume, item, items, names = [] }: Naming = params;
  const node = view.get('node', nodeId);
  const paths = names.flatMap((name) => {
    const path = node && pathOn(directoryOn(view, name, node).directory, node);
    return path === undefined || isOfSystem(path) ? [] : [[name, path] as const];
  });
  return {
    ...params,
    ...(volume && { volume: withPath(view, nodeId, volume) }),
    ...(item && { item: withPaths(view, nodeId, item) }),
    ...(items && { items: items.map((one) => withPaths(view, nodeId, one)) }),
    ...(paths.length > 0 && { paths: Object.fromEntries(paths) }),
  };
}

/** Reads volumes node by node. */
import { hasCode, SwarmdError } from '../../../base/errors.ts';
import type { VolumeSize } from '../../../model/volumes/views.ts';
import { type NodeVolume, nodeVolumes } from '../../../presentation/volumes.ts';
import type { SwarmdCommand } from '../../command.ts';
import { withNearestName } from '../../connection/lookup.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { printWarnings } from '../../output/format.ts';
import { clusterSupports } from '../../../projects/level.ts';
import { volumeNameOf } from './path-name.ts';
import type { TransientVolume } from '../../../model/volumes/hidden-paths.ts';

export function withNodeFlag(command: SwarmdCommand): SwarmdCommand {
  return command.value('--node <node>', 'host name or id of the node, if several have the volume');
}

export function isOnNode(
  { nodeId, hostname }: Pick<NodeVolume, 'nodeId' | 'hostname'>,
  node: string,
): boolean {
  return node === hostname || node === nodeId;
}

export async function readVolumes(
  cli: CliEnv,
  api: ApiConnection,
  name: string | null,
  withSizes: boolean,
): Promise<{ all: NodeVolume[]; transient: TransientVolume[]; downNodes: ReadonlySet<string> }> {
  const isCurrent = await clusterSupports(api, 'managedVolumes');
  const unmeasured = (error: unknown): VolumeSize[] => {
    if (!hasCode(error, 'NO_LEADER', 'UNAVAILABLE', 'TIMEOUT')) throw error;
    return [];
  };
  const [{ volumes, total, transient = [] }, nodes, sizes] = await Promise.all([
    api.call('volume.list', { name, ...(isCurrent && { allNodes: true }) }),
    api.call('node.list', {}),
    withSizes && isCurrent ? api.call('volume.measure', { name }).catch(unmeasured) : [],
  ]);
  if (total > volumes.length || volumes.some((one) => one.nodes > one.nodeIds.length))
    printWarnings(cli, ['this list is incomplete; "swarmd volume inspect" finds any volume by its name']);
  const hostnames = new Map<string, string>(nodes.map(({ id, description }) => [id, description.hostname]));
  const downNodes = new Set(nodes.filter(({ status }) => status.state === 'down').map(({ id }) => id));
  return { all: nodeVolumes(volumes, (id) => hostnames.get(id), sizes), transient, downNodes };
}

/** The volumes of a name, on `node` or on any. Throws NOT_FOUND if there is none. */
export async function findVolumes(
  cli: CliEnv,
  api: ApiConnection,
  given: string,
  { node, withSizes = false }: { readonly node?: string | undefined; readonly withSizes?: boolean },
): Promise<NodeVolume[]> {
  const name = await volumeNameOf(cli, api, given);
  const { all } = await readVolumes(cli, api, name, withSizes);
  if (all.length === 0) {
    const { volumes } = await api.call('volume.list', { name: null });
    throw withNearestName(
      new SwarmdError('NOT_FOUND', `volume ${name} not found`),
      name,
      volumes.map((one) => one.name),
    );
  }
  const found = all.filter((one) => node === undefined || isOnNode(one, node));
  if (found.length === 0) throw new SwarmdError('NOT_FOUND', `volume ${name} is not on node ${node}`);
  return found;
}

/** Chooses the volumes that `down -v` deletes. Invariant: none is external, another stack's, or mounted by another stack. */
import type { Service } from '../../../model/objects.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import {
  foreignReason,
  type HeldVolume,
  type NodeInventory,
  parseAnonymous,
  type StackInventory,
} from '../../../model/stack/project.ts';
import { keptFrom } from '../../../model/volumes/kept.ts';
import { directoryOf, pathOfName } from './directory-volumes.ts';
import { engineVolumes } from './ties.ts';

export interface VolumeFate {
  readonly name: string;
  readonly nodeId: string;
  readonly hostname: string;
  /** Why it stays; null if it is deleted. */
  readonly keptBecause: string | null;
}

/** Whether a volume's name can come from `source`, which may be a template. */
function isNamedBy(source: string, name: string): boolean {
  const parts = source.split(/(\{\{.*?\}\})/).map((part, index) => {
    if (index % 2 === 0) return RegExp.escape(part);
    return /^\{\{\s*\.Task\.(?:Slot|Ordinal)\s*\}\}$/.test(part) ? '\\d+' : '.+';
  });
  return new RegExp(`^${parts.join('')}$`).test(name);
}

/** As under Compose, a named volume that `declared` no longer mounts stays. Null: there are no files. */
export function volumeFates(
  stack: string,
  declared: readonly ServiceSpec[] | null,
  deployed: readonly ServiceSpec[],
  inventory: StackInventory,
  reasonToKeepAnonymous: (serviceId: string) => string | null = () => null,
): VolumeFate[] {
  const own = engineVolumes(declared ?? deployed);
  const external = engineVolumes([...(declared ?? []), ...deployed]).filter(({ isExternal }) => isExternal);
  const reasonToKeep = (volume: HeldVolume, { nodeId, isCurrent }: NodeInventory): string | null => {
    const { name, anonymousOf, isLocal } = volume;
    if (external.some((one) => isNamedBy(one.name, name))) return 'it is external';
    if (keptFrom(name) !== null) return 'it has data that was set aside; `swarmd volume rm` deletes it';
    const isDirectory = inventory.directories?.some((one) => one.hasMoved && one.directory.name === name);
    if (isDirectory || (directoryOf(stack, name) ?? pathOfName(stack, name)) !== null)
      return 'it stands for a bind, which Compose never deletes';
    if (inventory.shared.includes(name)) return 'a service outside the stack mounts it';
    // A report names no owners. The node checks again before it deletes.
    const foreign = isCurrent ? foreignReason(stack, volume) : null;
    if (foreign !== null) return foreign;
    if (volume.isOfCompose && !inventory.records.some((one) => one.name === name && one.nodeId === nodeId))
      return 'Docker Compose created it, and the stack has not used that copy';
    if (declared === null && !isLocal) return 'its data is outside the node, and no compose file declares it';
    if (anonymousOf !== '') return reasonToKeepAnonymous(anonymousOf);
    return own.some((one) => isNamedBy(one.name, name))
      ? null
      : 'no service of the files and active profiles mounts it';
  };
  const fatesOn = (node: NodeInventory): VolumeFate[] =>
    node.volumes.map((volume) => ({
      name: volume.name,
      nodeId: node.nodeId,
      hostname: node.hostname,
      keptBecause: reasonToKeep(volume, node),
    }));
  // An adopted volume is the stack's only while the one that points to it exists.
  const rank = ({ name }: VolumeFate): number => (parseAnonymous(name) === null ? 0 : 1);
  return inventory.nodes.flatMap(fatesOn).sort((a, b) => rank(a) - rank(b));
}

/** Some services of a project, which are removed while the others stay. */
export interface RemovedPart {
  readonly services: readonly Pick<Service, 'id' | 'spec'>[];
  readonly isAnonymousOnly: boolean;
  /** Set if the part is all that some files have. The volumes of their services that are not deployed belong to it too. */
  readonly ofFiles?: { readonly absent: readonly ServiceSpec[] };
}

/** The inventory with only the volumes that the part has, and that no other deployed service mounts. */
export function inventoryOfPart(
  inventory: StackInventory,
  deployed: readonly ServiceSpec[],
  { services, isAnonymousOnly, ofFiles }: RemovedPart,
): StackInventory {
  const { leaving = [], staying = [] } = Object.groupBy(deployed, ({ name }) =>
    services.some(({ spec }) => spec.name === name) ? 'leaving' : 'staying',
  );
  const isMounted = (specs: readonly ServiceSpec[], name: string): boolean =>
    engineVolumes(specs).some((one) => isNamedBy(one.name, name));
  const isOfPart = ({ name, anonymousOf }: HeldVolume): boolean =>
    services.some(({ id }) => id === anonymousOf) ||
    (!isAnonymousOnly &&
      isMounted([...leaving, ...(ofFiles?.absent ?? [])], name) &&
      !isMounted(staying, name));
  return {
    ...inventory,
    nodes: inventory.nodes.map((node) => ({ ...node, volumes: node.volumes.filter(isOfPart) })),
  };
}

/** Chooses the volumes that `down -v` deletes. Invariant: none is external, another stack's, or mounted by another stack. */
import type { ServiceSpec } from '../../../model/spec.ts';
import type { HeldVolume, NodeInventory, StackInventory } from '../../../model/stack/project.ts';
import { directoryOf } from './directory-volumes.ts';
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
): VolumeFate[] {
  const own = engineVolumes(declared ?? deployed);
  const external = engineVolumes([...(declared ?? []), ...deployed]).filter(({ isExternal }) => isExternal);
  const reasonToKeep = ({ name, owner, anonymousOf, isLocal }: HeldVolume): string | null => {
    if (external.some((one) => isNamedBy(one.name, name))) return 'it is external';
    if (directoryOf(stack, name) !== null) return 'it stands for a bind, which Compose never deletes';
    if (inventory.shared.includes(name)) return 'a service outside the stack mounts it';
    if (owner !== '' && owner !== stack) return `it was created for ${owner}`;
    if (declared === null && !isLocal) return 'its data is outside the node, and no compose file declares it';
    return anonymousOf !== '' || own.some((one) => isNamedBy(one.name, name))
      ? null
      : 'no service of the project mounts it';
  };
  const fatesOn = ({ nodeId, hostname, volumes }: NodeInventory): VolumeFate[] =>
    volumes.map((volume) => ({ name: volume.name, nodeId, hostname, keptBecause: reasonToKeep(volume) }));
  return inventory.nodes.flatMap(fatesOn);
}

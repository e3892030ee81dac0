/** Adds to a stack's backup the data that its next deployment will mount. No service or record leads there yet. */
import { failedPrecondition, invalidArgument, SwarmdError } from '../../../../base/errors.ts';
import type { UpcomingData } from '../../../../model/stack/backups.ts';
import { isHome, isHostName, pathInside } from '../../../../model/volumes/directories.ts';
import { isLost } from '../../../planning/orchestrator/node-fit.ts';
import { holdsBackups } from '../../../state/data-list.ts';
import { liveVolumes } from '../../../state/managed-volumes.ts';
import type { StateView } from '../../../state/view.ts';
import { directoryOn, nodesWith } from '../core/adoption.ts';
import type { StackData } from './data.ts';
import { exclusionProblem } from '../../../../model/volumes/exclusions.ts';
import type { ManagedVolume, VolumeOperation } from '../../../../model/volumes/objects.ts';

export type BackupData = StackData & Pick<UpcomingData, 'directory'> & { readonly isUpcoming?: true };

function covers(outer: StackData, { nodeId, path }: StackData): boolean {
  if (!outer.isDefault || outer.nodeId !== nodeId || outer.path === undefined) return false;
  return path !== undefined && pathInside(outer.path, path) !== null;
}

function notMounted(what: string): SwarmdError {
  return failedPrecondition(
    `${what} can be backed up only once a service mounts it; run "swarmd up --no-start", and then "swarmd up --backup"`,
  );
}

function added(view: StateView, known: readonly StackData[], wanted: UpcomingData): BackupData[] {
  const { name, directory } = wanted;
  const problem = exclusionProblem(wanted.exclude ?? []);
  if (problem !== null) throw invalidArgument(`upcoming: ${name}: ${problem}`);
  const namesakes = known.filter((one) => one.name === name);
  if (isHostName(name) && directory === undefined) {
    if (namesakes.length === 0) throw notMounted(`the host path ${name}`);
    return namesakes.map((one) => ({ ...one, isDefault: true }));
  }
  const node = view.get('node', wanted.nodeId ?? '');
  if (node === undefined || (directory && (directory.name !== name || !isHome(directory.home, node))))
    throw invalidArgument(`upcoming: ${name} needs the id of its node, and no other directory than its own`);
  if (liveVolumes(view, name).some(({ formerNodes }) => formerNodes.includes(node.id))) return [];
  const data = { name, nodeId: node.id, isDefault: true, isUpcoming: true } as const;
  if (directory === undefined) {
    if (namesakes.some(({ nodeId }) => nodeId === node.id || isLost(node))) return [];
    if (nodesWith(view, name).includes(node)) return [data];
    throw new SwarmdError('FAILED_PRECONDITION', `volume ${name} is not reported yet; try again shortly`, {
      details: { reason: 'unreported' },
    });
  }
  const own = { ...data, directory, path: directory.path };
  if (known.some((one) => covers(one, own))) return [];
  // The name still stands for the directory of another checkout.
  const { path = own.path } = directoryOn(view, name, node).directory ?? {};
  if (path !== own.path || namesakes.some(({ nodeId }) => nodeId !== node.id)) throw notMounted(own.path);
  return [{ ...own, isDefault: !holdsBackups(view, own) }];
}

/** A directory takes the place of the paths in it, such as the binds of a project that 0.3.0 deployed. */
export function withUpcoming(
  view: StateView,
  known: readonly StackData[],
  upcoming: readonly UpcomingData[],
): readonly BackupData[] {
  let all: readonly BackupData[] = known;
  for (const wanted of upcoming)
    for (const next of added(view, all, wanted)) {
      const isReplaced = (one: StackData): boolean =>
        (one.name === next.name && one.nodeId === next.nodeId) ||
        (next.directory !== undefined && covers(next, one));
      all = [...all.filter((one) => !isReplaced(one)), next];
    }
  return all;
}

/** What the next policies exclude from these volumes. A directory may be taken as a part of a larger one. */
export function upcomingExclusions(
  volumes: readonly ManagedVolume[],
  upcoming: readonly UpcomingData[],
): Pick<VolumeOperation, 'excluded'> {
  const entries = volumes.flatMap((volume) => {
    const paths = upcoming.flatMap(({ name, nodeId, directory, exclude = [] }) => {
      if (name === volume.name) return exclude;
      if (nodeId !== volume.nodeId || directory === undefined || volume.directory === undefined) return [];
      const inside = pathInside(volume.directory.path, directory.path);
      return inside === null ? [] : exclude.map((path) => `${inside}/${path}`);
    });
    const problem = paths.map((path) => exclusionProblem([path])).find(Boolean);
    if (problem) throw invalidArgument(`${volume.name}: ${problem}`);
    return paths.length === 0 ? [] : [[volume.id, [...new Set(paths)]] as const];
  });
  return entries.length === 0 ? {} : { excluded: Object.fromEntries(entries) };
}

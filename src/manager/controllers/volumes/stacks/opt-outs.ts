/** Applies the opt-outs of a stack's next files to its present data, and the present ones to its next data. */
import type { OptOut, UpcomingData } from '../../../../model/stack/backups.ts';
import { pathInside } from '../../../../model/volumes/directories.ts';
import { namesVolume } from '../../../state/managed-volumes.ts';
import type { StateView } from '../../../state/view.ts';
import { dataAt, policyOf } from '../../../state/volume-policy.ts';
import type { StackData } from './data.ts';
import type { BackupData } from './upcoming.ts';

export interface NextFiles {
  readonly upcoming: readonly UpcomingData[];
  readonly optedOut: readonly OptOut[];
}

type Place = Pick<OptOut, 'nodeId' | 'path'>;

function inside(outer: Place, inner: Place): string | null {
  if (outer.nodeId !== inner.nodeId || outer.path === undefined || inner.path === undefined) return null;
  return pathInside(outer.path, inner.path);
}

export function optsOut(view: StateView, { upcoming, optedOut }: NextFiles, data: StackData): boolean {
  const users = (dataAt(view, data)?.serviceIds ?? []).flatMap((id) => view.get('service', id) ?? []);
  return optedOut.some(
    (one) =>
      one.source === data.name ||
      users.some((service) => namesVolume(view, service, one.source, data.name)) ||
      (inside(one, data) !== null && !upcoming.some(({ name }) => name === data.name)),
  );
}

/** The paths in a directory that one version of the files mounts by themselves, and opts out. */
export function optedOutParts(
  view: StateView,
  known: readonly StackData[],
  { optedOut }: NextFiles,
  data: BackupData,
): string[] {
  const deployed = data.isUpcoming ? known.filter((one) => policyOf(view, one)?.noBackup) : [];
  return [...new Set([...optedOut, ...deployed].flatMap((one) => inside(data, one) || []))];
}

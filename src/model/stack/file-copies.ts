/**
 * The copies of a project's read-only binds (ADR 100). On its home machine, a task mounts the user's own
 * path. On any other node it gets the copy that the last `up` stored.
 */
import type { ClusterNode, Task } from '../objects.ts';
import { allMounts, mapContainers } from '../pod.ts';
import type { Mount, TaskSpec } from '../spec.ts';
import { type Home, isHome, isSameHome } from '../volumes/directories.ts';
import { bundleMount, partFile } from './bundle.ts';
import type { CopyPart, FileCopy } from '../volumes/home.ts';

/** For all copies of a project. Every `up` reads and sends them. Directories count as files. */
export const COPIED_FILES_MAX = 1_000;
export const COPIED_BYTES_MAX = 4 * 2 ** 20;

/** On the secrets of a copy: the host path that they were read from. */
export const COPY_LABEL = 'swarmd.copy-of';

type Machine = Pick<ClusterNode, 'id' | 'description'>;

export function copyAt({ placement }: TaskSpec, { type, source, target }: Mount): FileCopy | undefined {
  return placement.copies?.find((one) => type === 'bind' && one.source === source && one.target === target);
}

/** The copies that the spec mounts. `service update --mount-rm` leaves the record of a copy behind. */
export function fileCopiesOf(spec: TaskSpec): FileCopy[] {
  return spec.placement.copies === undefined ? [] : allMounts(spec).flatMap((one) => copyAt(spec, one) ?? []);
}

/** The machine that has the originals. One `up` stores all copies of a spec. */
export function homeOfFiles(spec: TaskSpec): Home | undefined {
  return fileCopiesOf(spec)[0]?.home;
}

/** The copies that a task on this node gets in place of its binds. */
export function copiesOn(spec: TaskSpec, node: Machine | undefined): FileCopy[] {
  return fileCopiesOf(spec).filter(({ home }) => !isHome(home, node));
}

export function copyPartsOf({ placement }: TaskSpec): CopyPart[] {
  return placement.copies?.flatMap(({ parts }) => parts) ?? [];
}

export function mapCopyParts(spec: TaskSpec, change: (part: CopyPart) => CopyPart): TaskSpec {
  const copies = spec.placement.copies?.map((one) => ({ ...one, parts: one.parts.map(change) }));
  return copies === undefined ? spec : { ...spec, placement: { ...spec.placement, copies } };
}

export function withoutCopies(spec: TaskSpec): TaskSpec {
  if (spec.placement.copies === undefined) return spec;
  const { copies: _copies, ...placement } = spec.placement;
  return { ...spec, placement };
}

/** The spec as the node gets it. Away from home, it has the form that a remote `up` deploys. */
export function withCopiesMounted(spec: TaskSpec, node: Machine | undefined): TaskSpec {
  const away = copiesOn(spec, node);
  if (away.length === 0) return withoutCopies(spec);
  let count = 0;
  return mapContainers(withoutCopies(spec), (container) => {
    const secrets = [...container.secrets];
    const mounts = container.mounts.map((mount) => {
      const copy = copyAt(spec, mount);
      if (copy === undefined || !away.includes(copy)) return mount;
      const volume = `files-copy-${count++}`;
      secrets.push(
        ...copy.parts.map((one, at) => ({ ...one, file: partFile(volume, at, copy.parts.length) })),
      );
      return bundleMount(volume, mount);
    });
    return { ...container, mounts, secrets };
  });
}

/** Whether a task of `latest` would see other files on the task's node. At home, an edit changes nothing. */
export function hasOtherFiles({ spec, nodeId }: Pick<Task, 'spec' | 'nodeId'>, latest: TaskSpec): boolean {
  if ((spec.placement.copies ?? latest.placement.copies) === undefined) return false;
  return allMounts(spec).some((mount) => {
    const both = [copyAt(spec, mount), copyAt(latest, mount)];
    // After a rejoin, only the newer record has the machine's present id.
    const here = both.find((one) => one?.home.nodeId === nodeId)?.home;
    const [was, is] = both.map((one) =>
      one === undefined || (here !== undefined && isSameHome(one.home, here))
        ? 'bound'
        : one.parts.map(({ id }) => id).join(),
    );
    return was !== is;
  });
}

/**
 * Gives the ordinary files of every checkout the owner and umask of the checkout that sent them first. git and
 * a browser know neither, and a change would restart services, or take away their right to write.
 */
import { containersOf } from '../../model/pod.ts';
import type { ServiceSpec } from '../../model/spec.ts';
import { bundleOf } from '../../model/stack/bundle.ts';
import { SENT_OWNER_LABEL, type SameTree } from '../../model/stack/project.ts';
import { isJob } from '../../model/workload/service-mode.ts';
import type { StackPlan } from '../../stacks/compose/load-stack.ts';
import type { FileStat, ProjectFiles } from '../ports.ts';

export interface SentOwner {
  readonly uid: number;
  readonly gid: number;
  readonly umask: number;
}

/** The first user of most machines, and the user of most images that do not run as root. */
const USUAL: SentOwner = { uid: 1_000, gid: 1_000, umask: 0o022 };

function checkoutOwner(files: ProjectFiles, { relativeBinds: [bind] }: StackPlan): SentOwner {
  const stat = bind && files.native?.statTarget(bind.directory);
  return stat?.owner ? { ...stat.owner, umask: stat.mode & 0o020 ? 0o002 : 0o022 } : USUAL;
}

function recordedOwner(deployed: readonly ServiceSpec[]): SentOwner | undefined {
  const [text = ''] = deployed.flatMap(({ labels }) => labels[SENT_OWNER_LABEL] ?? []);
  const [, uid, gid, umask] = /^(\d{1,10}):(\d{1,10}):(2?2)$/.exec(text) ?? [];
  return umask === undefined
    ? undefined
    : { uid: Number(uid), gid: Number(gid), umask: Number.parseInt(umask, 8) };
}

/**
 * A private file, and a file with another owner than the project's directory, stay as they are.
 * @param replaced the node's own files, if the sent ones take their place.
 */
export function withSentOwner(
  files: ProjectFiles,
  plan: StackPlan,
  deployed: readonly ServiceSpec[],
  replaced?: SameTree,
): { readonly files: ProjectFiles; readonly owner: SentOwner } {
  const own = checkoutOwner(files, plan);
  const { uid, gid, umask } = recordedOwner(deployed) ?? { ...own, ...replaced };
  const stat = (path: string): FileStat | undefined => {
    const found = files.stat(path);
    if (found === undefined) return undefined;
    const { owner = own, mode } = found;
    if (owner.uid !== own.uid || owner.gid !== own.gid || (mode & 0o004) === 0) return found;
    const full = [0o666, 0o777].find((one) => found.type !== 'symlink' && (one & ~own.umask) === mode);
    return { ...found, owner: { uid, gid }, mode: full === undefined ? mode : full & ~umask };
  };
  return {
    owner: { uid, gid, umask },
    files: {
      stat,
      list: (path, limit) => files.list(path, limit),
      read: (path) => files.read(path),
      readlink: (path) => files.readlink(path),
      ...(files.root !== undefined && { root: files.root }),
      ...(files.native && { native: files.native }),
    },
  };
}

/** A deployed job gets no new label, which would run it again. */
export function withOwnerLabels(
  plan: StackPlan,
  { uid, gid, umask }: SentOwner,
  deployed: readonly ServiceSpec[],
): StackPlan {
  const services = plan.services.map((spec) => {
    const hasBundle = containersOf(spec.task).some(({ secrets }) =>
      secrets.some((one) => bundleOf(one) !== null),
    );
    const before = deployed.find(({ name }) => name === spec.name);
    if (!hasBundle || (before && isJob(spec) && !(SENT_OWNER_LABEL in before.labels))) return spec;
    return { ...spec, labels: { ...spec.labels, [SENT_OWNER_LABEL]: `${uid}:${gid}:${umask.toString(8)}` } };
  });
  return { ...plan, services };
}

/** Finds the files that a service has in a bound directory, and that a commit lacks, such as an ignored key. */
import { Buffer } from 'node:buffer';
import { join, resolve } from 'node:path/posix';
import { promisify } from 'node:util';
import { gunzip } from 'node:zlib';
import { SCRATCH_FILE } from '../../../model/follow/values.ts';
import { allMounts, containersOf } from '../../../model/pod.ts';
import type { Mount, SecretSpec, TaskSpec } from '../../../model/spec.ts';
import { BUNDLE_BYTES_MAX, BUNDLE_ROOT, bundleOf } from '../../../model/stack/bundle.ts';
import { copyAt, withCopiesMounted } from '../../../model/stack/file-copies.ts';
import type { TreeQuery } from '../../../model/stack/project.ts';
import { treeDigest } from '../../../model/stack/tree-digest.ts';
import { bundleEntries } from '../../../model/validation/bundle.ts';
import { pathInside } from '../../../model/volumes/directories.ts';
import { isTaskVolume } from '../../../model/volumes/mounts.ts';
import type { RelativeBind } from '../../calls/repositories.ts';

interface SentFile {
  readonly name: string;
  readonly type: string;
  readonly data: string;
}

/** The files that were sent for a mount's target. Null if the files are only on a node. */
type ListFiles = (task: TaskSpec, target: string) => Promise<readonly SentFile[] | null>;

/** Whether this machine has one of the trees. */
export type HasTree = (nodeId: string, trees: readonly TreeQuery[]) => Promise<boolean>;

export function fileLister(find: (secret: string) => SecretSpec | undefined): ListFiles {
  const bundles = new Map<string, Promise<SentFile[]>>();
  return async (given, target) => {
    const task = withCopiesMounted(given, undefined);
    const mount = mountAt(task, target);
    if (mount?.type === 'tmpfs') return [];
    const { secrets = [] } = containersOf(task).find((one) => mount && one.mounts.includes(mount)) ?? {};
    const parts = secrets.filter((one) => bundleOf(one) === mount?.source).map(({ name }) => name);
    if (parts.length === 0) {
      const singles = containersOf(task).flatMap((one) => one.secrets);
      const files = singles
        .filter(({ directory }) => directory === target)
        .map(({ name, file }) => ({
          name: file.name,
          type: 'file',
          data: Buffer.from(find(name)?.data ?? '', 'base64').toString('latin1'),
        }));
      return files.length === 0 ? null : files;
    }
    const files = await bundles.getOrInsertComputed(parts.join(), () => filesIn(parts.map(find)));
    return files.flatMap((file) => {
      const name = pathInside(mount?.volume?.subpath ?? '', file.name);
      return name === null ? [] : { ...file, name };
    });
  };
}

/** Without the files of data, which a node never removes. */
async function filesIn(parts: readonly (SecretSpec | undefined)[]): Promise<SentFile[]> {
  const packed = Buffer.concat(parts.map((part) => Buffer.from(part?.data ?? '', 'base64')));
  const bytes = await promisify(gunzip)(packed, { maxOutputLength: BUNDLE_BYTES_MAX });
  return bundleEntries(bytes.toString())
    .filter(({ type, isSeed }) => type !== 'directory' && !isSeed)
    .map((entry) => ({ ...entry, name: join(BUNDLE_ROOT, entry.name) }))
    .toArray();
}

function mountAt(task: TaskSpec, target: string): Mount | undefined {
  return allMounts(task).find((one) => resolve('/', one.target) === target);
}

function namesOf(files: readonly SentFile[]): Set<string> {
  return new Set(files.map(({ name }) => name));
}

function treeOf(path: string, files: readonly SentFile[], skipped: readonly string[]): TreeQuery {
  const compared = files.filter(
    ({ name, type }) => type === 'file' && skipped.every((one) => pathInside(one, name) === null),
  );
  return { path, skipped, digest: treeDigest(compared) };
}

interface Version {
  readonly task: TaskSpec;
  readonly list: ListFiles;
}

/** Describes what one service loses of its binds. */
export async function lostFiles(
  binds: readonly RelativeBind[],
  deployed: Version,
  planned: Version,
  hasTree: HasTree,
): Promise<string[]> {
  const lost = new Set<string>();
  // A bundle has an empty stand-in for a file that another mount covers.
  const covered = new Set([...binds, ...allMounts(planned.task)].map(({ target }) => target));
  for (const { target, repositoryPath } of binds) {
    const next = await planned.list(planned.task, target);
    if (next === null || namesOf(next).has('')) continue;
    const former = await deployed.list(deployed.task, target);
    for (const name of namesOf(former ?? []).difference(namesOf(next)))
      if (!SCRATCH_FILE.test(name) && !covered.has(join(target, name)))
        lost.add(`file ${join(repositoryPath, name)}`);
    const [before, after] = [mountAt(deployed.task, target), mountAt(planned.task, target)];
    // What services write gets a lasting volume, and the planner has had the node compare those files.
    const isCompared = after?.type === 'volume' && !isTaskVolume(after);
    if (before?.type !== 'bind' || isCompared) continue;
    // Someone may have added a file on the node since `up` stored its copy.
    const home = copyAt(deployed.task, before)?.home.nodeId;
    const skipped = [...covered].flatMap((one) => pathInside(target, one) || []);
    const trees = [former ?? next, next].map((files) => treeOf(before.source ?? '', files, skipped));
    if (home === undefined || !(await hasTree(home, trees)))
      lost.add(`any file in ${before.source} that is neither committed nor sent`);
  }
  return [...lost];
}

/** Reads the objects of the repository that `GIT_DIR` names, with two processes of git for any number of files. */
import { execFileSync, spawn } from 'node:child_process';
import { openSync } from 'node:fs';
import { SwarmdError } from '../../../../base/errors.ts';
import { withoutOomProtection } from '../../../../system/oom-score.ts';
import { BlockingPipe } from '../loader/blocking-pipe.ts';
import { GitAttributes } from './git-attributes.ts';

/** The root of a commit or of a submodule. Attributes do not reach from one into another. */
export interface GitRoot {
  /** The id of its tree; null if it is empty. */
  readonly tree: string | null;
  readonly attributes?: GitAttributes;
}

export interface GitObjects extends GitRoot {
  readonly tree: string;
  /** Makes the objects of a submodule readable. `path` starts at the repository's root. */
  submodule?(path: string, commit: string): GitRoot;
  size(id: string): number;
  read(id: string): Buffer;
  /** Requests objects that will probably be needed together. A round trip for each is slow on a busy host. */
  prefetch?(ids: readonly string[]): void;
}

/** The requests fit into the smallest pipe, so sending them never waits for git, which may wait for its reader. */
const BATCH_IDS = 60;
const SMALL_BYTES = 2 ** 16;
const PREFETCHED_BYTES_MAX = 64 * 2 ** 20;

/**
 * Creates named pipes in the working directory. git exits when this thread does.
 * @param fetchSubmodule adds a submodule's objects to the repository, and returns its tree.
 */
export function openObjects(
  commit: string,
  fetchSubmodule: (path: string, commit: string) => string | null,
): GitObjects {
  const [headers, contents] = [
    startGit('headers', 'cat-file --batch-check'),
    startGit('contents', 'cat-file --batch'),
  ];
  const [sizes, prefetched] = [new Map<string, number>(), new Map<string, Buffer>()];
  let prefetchedBytes = 0;
  const measure = (ids: readonly string[]): void => {
    headers.send(ids);
    for (const id of ids) sizes.set(id, headerOf(headers, id).size);
  };
  const size = (id: string): number => {
    if (!sizes.has(id)) measure([id]);
    return sizes.get(id) as number;
  };
  const receive = (id: string): Buffer => contents.bytes(headerOf(contents, id).size + 1).subarray(0, -1);
  const read = (id: string): Buffer => {
    if (!prefetched.has(id)) contents.send([id]);
    return prefetched.get(id) ?? receive(id);
  };
  const start = (command: string, workTree: string): BlockingPipe =>
    startGit(workTree, `-C ${workTree} --work-tree=. ${command}`);
  const submodules = new Map<string, GitRoot>();
  headers.send([`${commit}^{tree}`]);
  return {
    tree: headerOf(headers, commit).id,
    size,
    read,
    attributes: new GitAttributes({ size, read, start }),
    submodule: (path, id) =>
      submodules.getOrInsertComputed(path, () => ({
        tree: fetchSubmodule(path, id),
        attributes: new GitAttributes({ size, read, start }, `-${submodules.size}`),
      })),
    prefetch(ids) {
      const unknown = [...new Set(ids)].filter((id) => !sizes.has(id));
      for (let first = 0; first < unknown.length; first += BATCH_IDS) {
        const batch = unknown.slice(first, first + BATCH_IDS);
        measure(batch);
        if (prefetchedBytes > PREFETCHED_BYTES_MAX) continue;
        const small = batch.filter((id) => size(id) <= SMALL_BYTES);
        contents.send(small);
        for (const id of small) {
          prefetched.set(id, receive(id));
          prefetchedBytes += size(id);
        }
      }
    },
  };
}

/** Node's own pipes to a child cannot be read synchronously. A shell reads both arguments. */
function startGit(name: string, command: string): BlockingPipe {
  const [requests, responses] = [`${name}.in`, `${name}.out`];
  execFileSync('mkfifo', [requests, responses]);
  const script = `exec git ${command} <${requests} >${responses}`;
  spawn(...withoutOomProtection(['/bin/sh', '-c', script]), { stdio: 'ignore' }).unref();
  return new BlockingPipe('git', openSync(requests, 'w'), openSync(responses, 'r'));
}

function headerOf(git: BlockingPipe, name: string): { readonly id: string; readonly size: number } {
  const [, id, size] = /^([0-9a-f]+) \w+ (\d+)$/.exec(git.line()) ?? [];
  if (id === undefined) throw new SwarmdError('COMPOSE', `the commit lacks its object ${name}`);
  return { id, size: Number(size) };
}

/** Reads the objects of the repository that `GIT_DIR` names, with two processes of git for any number of files. */
import { execFileSync, spawn } from 'node:child_process';
import { openSync } from 'node:fs';
import { SwarmdError } from '../../base/errors.ts';
import { withoutOomProtection } from '../../system/oom-score.ts';
import { BlockingPipe } from './blocking-pipe.ts';

export interface GitObjects {
  /** The id of the commit's tree. */
  readonly tree: string;
  size(id: string): number;
  read(id: string): Buffer;
}

/** Creates named pipes in the working directory. git exits when this thread does. */
export function openObjects(commit: string): GitObjects {
  const [headers, contents] = [catFile('batch-check'), catFile('batch')];
  return {
    tree: headerOf(headers, `${commit}^{tree}`).id,
    size: (id) => headerOf(headers, id).size,
    read: (id) => contents.bytes(headerOf(contents, id).size + 1).subarray(0, -1),
  };
}

/** Node's own pipes to a child cannot be read synchronously. */
function catFile(mode: 'batch' | 'batch-check'): BlockingPipe {
  const [requests, responses] = [`${mode}.in`, `${mode}.out`];
  execFileSync('mkfifo', [requests, responses]);
  const script = `exec git cat-file --${mode} <${requests} >${responses}`;
  spawn(...withoutOomProtection(['/bin/sh', '-c', script]), { stdio: 'ignore' }).unref();
  return new BlockingPipe('git', openSync(requests, 'w'), openSync(responses, 'r'));
}

function headerOf(git: BlockingPipe, name: string): { readonly id: string; readonly size: number } {
  const [, id, size] = /^([0-9a-f]+) \w+ (\d+)$/.exec(git.request(name)) ?? [];
  if (id === undefined) throw new SwarmdError('COMPOSE', `the commit lacks its object ${name}`);
  return { id, size: Number(size) };
}

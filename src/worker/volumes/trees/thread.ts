/** The thread that performs jobs on trees, one at a time. */
import { getSystemErrorMessage } from 'node:util';
import { parentPort } from 'node:worker_threads';
import { errorMessage } from '../../../base/errors.ts';
import { jobs } from './jobs.ts';
import type { JobAnswer, JobRequest } from './run-job.ts';
import { pathOf, type Tree, treeAt } from './walk.ts';

function perform({ name, root, args, isAborted }: JobRequest): JobAnswer {
  let current: readonly string[] = [];
  const tree = treeAt(root, (names) => {
    current = names;
    if (Atomics.load(isAborted, 0) !== 0) throw new Error('aborted');
  });
  try {
    return { result: (jobs[name] as (tree: Tree, ...args: readonly unknown[]) => unknown)(tree, ...args) };
  } catch (error) {
    // Node's own message would name a descriptor.
    const { errno } = error as NodeJS.ErrnoException;
    const reason = errno === undefined ? errorMessage(error) : getSystemErrorMessage(errno);
    return { failure: `${root}${pathOf(['', ...current]).toString()}: ${reason}` };
  }
}

parentPort?.on('message', (request: JobRequest) => parentPort?.postMessage(perform(request)));

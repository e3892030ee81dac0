/** The thread of the `load-commit` process. Only a thread can be given a heap limit in the executable. */
import { parentPort, workerData } from 'node:worker_threads';
import { commitModes, commitReader } from './commit-files.ts';
import { loadCommit, type LoadRequest } from './load-commit.ts';

const request = workerData as LoadRequest;
parentPort?.postMessage(
  JSON.stringify(loadCommit(request, commitReader(request.commit), commitModes(request.commit))),
);

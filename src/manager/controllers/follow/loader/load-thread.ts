/** The thread of the `load-commit` process. Only a thread can be given a heap limit in the executable. */
import { parentPort, workerData } from 'node:worker_threads';
import { BlockingPipe } from './blocking-pipe.ts';
import { blockingSender, requestSender } from './bridge.ts';
import { openObjects } from '../git/git-objects.ts';
import { REQUEST_FD } from '../../../../system/limited-process.ts';
import { loadCommit } from './load-commit.ts';
import type { LoadRequest } from './load-request.ts';

const request = workerData as LoadRequest;
const leader = new BlockingPipe('the leader', REQUEST_FD, REQUEST_FD);
const exchange = (line: string): string => leader.request(line);
const send = blockingSender(exchange);
void loadCommit(request, {
  objects: openObjects(
    request.commit,
    (path, commit) => send({ kind: 'submodule', path, commit }) as string | null,
  ),
  request: requestSender(exchange),
  directory: process.cwd(),
}).then((result) => parentPort?.postMessage(JSON.stringify(result)));

/** The thread of the `load-commit` process. Only a thread can be given a heap limit in the executable. */
import { parentPort, workerData } from 'node:worker_threads';
import { BlockingPipe } from './blocking-pipe.ts';
import { requestSender } from './bridge.ts';
import { openObjects } from './git-objects.ts';
import { REQUEST_FD } from './limited-process.ts';
import { loadCommit } from './load-commit.ts';
import type { LoadRequest } from './load-request.ts';

const request = workerData as LoadRequest;
const leader = new BlockingPipe('the leader', REQUEST_FD, REQUEST_FD);
const send = requestSender((line) => leader.request(line));
void loadCommit(request, {
  objects: openObjects(request.commit),
  request: send,
  directory: process.cwd(),
}).then((result) => parentPort?.postMessage(JSON.stringify(result)));

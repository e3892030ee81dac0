/** The thread that compares passwords with bcrypt hashes. One comparison would stall the router for up to a second. */
import { parentPort } from 'node:worker_threads';
import { compareSync } from 'bcryptjs';

parentPort?.on('message', ([password, hash]: readonly [string, string]) => {
  parentPort?.postMessage(compareSync(password, hash));
});

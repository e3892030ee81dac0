/**
 * Keeps libuv's thread pool from stalling. Before glibc 2.41, `pthread_cond_signal` can lose a wake-up (glibc bug
 * 25847). A queued job, such as a write of the Raft log, then waits until another job is submitted.
 */
import { access } from 'node:fs';

const INTERVAL_MS = 2_000;

/** Submits a trivial job at intervals, without keeping the process alive. */
export function keepThreadPoolAwake(): void {
  setInterval(() => access('/', () => {}), INTERVAL_MS).unref();
}

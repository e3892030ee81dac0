/**
 * Detects whether another daemon on this machine runs as a given node. Daemons may share an engine, and what a running
 * one owns must never be removed.
 *
 * Two methods are needed because neither sees every daemon: an abstract socket, visible within a network namespace, and
 * /proc, which covers a PID namespace and also shows version 0.1.0 and locked managers. Anyone can fake either, but
 * that can only prevent a removal.
 */
import { readFile, readlink } from 'node:fs/promises';
import { connect, createServer } from 'node:net';
import { dirname, join, resolve } from 'node:path';
import { openPaths, processIds } from '../../system/open-paths.ts';

function socketName(nodeId: string): string {
  return `\0swarmd-node-${nodeId}`;
}

/** Shows that this process runs as the node, until the returned function is called. */
export function announceNode(nodeId: string): () => void {
  const server = createServer((socket) => socket.destroy()).unref();
  server.on('error', () => {}).listen(socketName(nodeId));
  return () => void server.close(() => {});
}

/** The subset of `nodeIds` that belong to running daemons. */
export async function liveNodes(nodeIds: readonly string[]): Promise<Set<string>> {
  const running = new Set<string>();
  for (const pid of await processIds()) {
    if (Number(pid) === process.pid) continue;
    const nodeId = await nodeOfProcess(pid).catch(() => null);
    if (nodeId !== null) running.add(nodeId);
  }
  const live = new Set<string>();
  for (const nodeId of nodeIds) if (running.has(nodeId) || (await isAnnounced(nodeId))) live.add(nodeId);
  return live;
}

function isAnnounced(nodeId: string): Promise<boolean> {
  return new Promise((settle) => {
    const socket = connect(socketName(nodeId), () => {
      socket.destroy();
      settle(true);
    });
    socket.on('error', () => settle(false));
  });
}

/** The id of the node that the process runs as. Returns null or rejects if it is not a member's daemon. */
async function nodeOfProcess(pid: string): Promise<string | null> {
  const argv = (await readFile(`/proc/${pid}/cmdline`, 'utf8')).split('\0');
  if (!argv.some((word) => word.includes('swarmd')) || argv.includes('swarmd-task')) return null;
  const locked = await lockedDirectory(pid);
  const dataDir = join(`/proc/${pid}/root`, locked ?? (await givenDirectory(pid, argv)));
  const owner = Number.parseInt(await readFile(join(dataDir, 'swarmd.pid'), 'utf8'), 10);
  const status = await readFile(`/proc/${pid}/status`, 'utf8');
  // In a container, the lock has the process id that the daemon sees.
  if (owner !== Number(/^NSpid:.*\s(\d+)$/m.exec(status)?.[1] ?? pid)) return null;
  const { nodeId } = JSON.parse(await readFile(join(dataDir, 'identity.json'), 'utf8')) as {
    nodeId?: unknown;
  };
  return typeof nodeId === 'string' ? nodeId : null;
}

/** The directory whose lock the process holds open. The lock was opened under a temporary name. */
async function lockedDirectory(pid: string): Promise<string | null> {
  for await (const path of openPaths(pid)) if (/\/swarmd\.pid[^/]*$/.test(path)) return dirname(path);
  return null;
}

/** The data directory as version 0.1.0 chooses it, which does not hold its lock open. */
async function givenDirectory(pid: string, argv: readonly string[]): Promise<string> {
  const environment = (await readFile(`/proc/${pid}/environ`, 'utf8')).split('\0');
  const valueIn = (words: readonly string[], name: string): string | undefined =>
    words.find((word) => word.startsWith(`${name}=`))?.slice(name.length + 1);
  const flag = argv.includes('--data-dir')
    ? argv[argv.indexOf('--data-dir') + 1]
    : valueIn(argv, '--data-dir');
  const given = flag ?? valueIn(environment, 'SWARMD_DATA_DIR') ?? '/var/lib/swarmd';
  return resolve(await readlink(`/proc/${pid}/cwd`), given);
}

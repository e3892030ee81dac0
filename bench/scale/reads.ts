/**
 * What an operator reads from the full cluster: the advice of `doctor` on its size, the lists and a snapshot.
 */
import { errorMessage } from '../../src/base/errors.ts';
import type { ApiMethod, ApiParams } from '../../src/model/api.ts';
import type { Daemon } from '../../test/e2e/lib/daemon.ts';
import { mebibytes, print } from '../lib/results.ts';

const TIMEOUT_MS = 120_000;
const SIZE_CHECKS = ['host.limits', 'cluster.size', 'cluster.addresses'];

async function advice(leader: Daemon): Promise<string> {
  const { nodes, checks = [] } = await leader.call('cluster.doctor', { nodes: [] }, TIMEOUT_MS);
  const hosts = nodes.flatMap((node) => (node.kind === 'examined' ? node.examination.checks : []));
  const found = [...hosts, ...checks].filter(({ id }) => SIZE_CHECKS.includes(id));
  return found.map(({ message }) => message).join('; ') || 'nothing to set';
}

/** A read that fails is printed too, so that the run keeps its results. */
export async function printReads(leader: Daemon): Promise<void> {
  const timed = async (name: string, read: () => Promise<string>): Promise<void> => {
    const startMs = performance.now();
    const text = await read().catch((error: unknown) => `FAILED: ${errorMessage(error)}`);
    print(`${name}: ${((performance.now() - startMs) / 1_000).toFixed(1)} s; ${text}`);
  };
  await timed('doctor', () => advice(leader));
  const sized = <M extends ApiMethod>(method: M, params: ApiParams<M>): Promise<void> =>
    timed(method, async () =>
      mebibytes(JSON.stringify(await leader.call(method, params, TIMEOUT_MS)).length),
    );
  await sized('node.list', {});
  await sized('service.list', { stack: null });
  await sized('cluster.snapshot', {});
  await sized('task.list', { service: null, node: null, stack: null });
}

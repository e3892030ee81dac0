/** One process of a `ProcessFleet` (process-fleet.ts). Its argument is the URL of the observer. */
import { errorMessage } from '../../src/base/errors.ts';
import type { FleetRequest, FleetResponse, Observer } from './process-fleet.ts';
import { startWorker } from './simulated-worker.ts';

const loading = import(process.argv[2] ?? '') as Promise<{ observer: Observer<unknown, unknown> }>;

async function serve(request: FleetRequest): Promise<unknown> {
  const { observer } = await loading;
  if (request.kind === 'ask') return observer.answer(request.question);
  const indexes = request.indexes.values();
  const joinInTurn = async (): Promise<void> => {
    for (const index of indexes) await startWorker(request.target, observer, index);
  };
  await Promise.all(Array.from({ length: request.atOnce }, joinInTurn));
  return null;
}

const respond = (response: FleetResponse): void => void process.send?.(response);

process.on('message', ({ id, request }: { readonly id: number; readonly request: FleetRequest }) => {
  serve(request).then(
    (value) => respond({ id, value }),
    (error: unknown) => respond({ id, error: errorMessage(error) }),
  );
});
process.on('disconnect', () => process.exit(0));

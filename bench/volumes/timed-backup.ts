/** Prints the milliseconds of one backup through swarmd's restic. It runs on a host of the test bed. */
import { systemClock } from '../../src/base/clock.ts';
import type { RemoteRepository } from '../../src/model/volumes/steps.ts';
import { NEVER } from '../../src/worker/volumes/disk.ts';
import { Restic } from '../../src/worker/volumes/restic/restic.ts';

export interface Order {
  readonly directory: string;
  readonly repository: RemoteRepository;
  readonly volume: string;
  readonly skipsCheck: boolean;
}

const { directory, repository, volume, skipsCheck } = JSON.parse(process.argv[2] ?? '') as Order;
const restic = new Restic({ directory, dockerHost: null, clock: systemClock() });
await restic.ready(NEVER);
const startMs = performance.now();
await restic.backup(repository, volume, { signal: NEVER, skipsCheck });
process.stdout.write(String(performance.now() - startMs));

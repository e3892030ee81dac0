/** A node's volume steps as a program that tests can kill. It takes a data directory and an engine, and requests by IPC. */
import { appendFileSync, existsSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { systemClock } from '../../src/base/clock.ts';
import { errorMessage } from '../../src/base/errors.ts';
import { silentLogger } from '../../src/base/log.ts';
import type { StepRequest } from '../../src/model/volumes/steps.ts';
import { TICK_MS } from '../../src/worker/volumes/capture/quiet.ts';
import { NodeVolumes } from '../../src/worker/volumes/node-volumes.ts';
import { KnownDirectories } from '../../src/worker/volumes/paths/known.ts';

const [dataDir = '', engineHost = ''] = process.argv.slice(2);
const alone = (): Promise<never> => Promise.reject(new Error('there is no other node'));
const clock = systemClock();
const opened = NodeVolumes.open({
  dataDir,
  engineHost,
  root: join(dataDir, 'volume-data'),
  clock: {
    ...clock,
    // The file `stall` stops this process once, when the writers are paused and nothing is read yet.
    setTimer(delayMs, callback) {
      if (delayMs === TICK_MS && existsSync(join(dataDir, 'stall'))) {
        rmSync(join(dataDir, 'stall'));
        process.kill(process.pid, 'SIGSTOP');
      }
      return clock.setTimer(delayMs, callback);
    },
  },
  directories: new KnownDirectories(dataDir),
  log: silentLogger,
  connect: alone,
  admit: alone,
  onChange: () => Promise.resolve(),
  async runHooks(_taskId, hook) {
    appendFileSync(join(dataDir, 'hooks'), `${hook}\n`);
    return existsSync(join(dataDir, hook)) ? [`${hook} failed`] : [];
  },
});
process.on('message', (request: StepRequest) => {
  opened
    .then((volumes) => volumes.run(request, new AbortController().signal, () => {}))
    .then(
      (result) => process.send?.({ result }),
      (error: unknown) => process.send?.({ error: errorMessage(error) }),
    );
});

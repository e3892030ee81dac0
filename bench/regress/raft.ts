/** One client's Raft writes, to three members that run the subject's tree. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { SwarmdGroup } from '../raft/group.ts';
import { oneClient } from '../raft/one-client.ts';
import { defaultTiming } from '../raft/settings.ts';
import type { Suite } from './suite.ts';

const SIZE = { warmUp: 2_000, writes: 1_500 };

export const suite: Suite = {
  since: '0.2.0',
  missing: () => [],
  async measure({ tree }) {
    const directory = await mkdtemp(join(tmpdir(), 'swarmd-bench-raft-'));
    let group: SwarmdGroup | undefined;
    try {
      group = await SwarmdGroup.start({ ...defaultTiming, directory, firstPort: 24_100 }, tree);
      return (await oneClient([group], SIZE)).flatMap(({ p50Ms, cpuUs }) => [
        { name: "one client's Raft write, median", unit: 'µs', value: p50Ms * 1000 },
        { name: "one client's Raft write, CPU of three members", unit: 'µs', value: cpuUs },
      ]);
    } finally {
      await group?.stop();
      await rm(directory, { recursive: true, force: true });
    }
  },
};

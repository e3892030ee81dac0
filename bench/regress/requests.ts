/** 1,000 services of 10 tasks with roles, audit and history, as bench/requests.ts creates them, on 100 nodes. */
import { createServices, type Load, startSwarmd } from '../lib/many-services.ts';
import type { Suite } from './suite.ts';

const NODES = 100;
const LOAD: Load = { services: 1_000, replicas: 10, atOnce: 32 };

export const suite: Suite = {
  since: '0.2.0',
  missing: () => [],
  async measure({ executable }) {
    const managers = await startSwarmd([executable], NODES);
    try {
      const { seconds, cpuSeconds } = await createServices(managers, LOAD, 1);
      const [leader = 0, follower = 0] = cpuSeconds;
      return [
        { name: '1,000 services, until their tasks are assigned', unit: 's', value: seconds },
        { name: "1,000 services, the leader's CPU time", unit: 's', value: leader },
        { name: "1,000 services, a follower's CPU time", unit: 's', value: follower },
      ];
    } finally {
      managers.remove();
    }
  },
};

/** The leader's cost of joins, of a deployment and of a failover: bench/scale at a small size. */
import type { Cost } from '../scale/meter.ts';
import { type PhaseName, runSize } from '../scale/phases.ts';
import type { Suite } from './suite.ts';

const SETTINGS = { nodes: 300, poolNodes: 100, isShort: true };

export const suite: Suite = {
  since: '0.2.0',
  missing: () => [],
  async measure({ executable }) {
    const { nodes, tasks, costs } = await runSize({ ...SETTINGS, command: [executable] });
    const costOf = (phase: PhaseName): Cost => {
      if (costs[phase]?.isFinished !== true) throw new Error(`the phase '${phase}' did not finish`);
      return costs[phase];
    };
    const [join, deploy, failover] = [costOf('join'), costOf('deploy'), costOf('failover')];
    return [
      { name: "the leader's CPU time per join", unit: 'ms', value: (join.leaderSeconds / nodes) * 1e3 },
      { name: "the leader's CPU time per task", unit: 'µs', value: (deploy.leaderSeconds / tasks) * 1e6 },
      { name: `a failover, until ${nodes} nodes are current`, unit: 's', value: failover.seconds },
      { name: 'records sent in the failover', unit: 'records', value: failover.counts.records },
    ];
  },
};

/**
 * Runs in its own network namespace. Applies a sequence of large rule sets, once incrementally and once each from
 * scratch, and prints the kernel's ruleset after every step.
 */
import { execFileSync } from 'node:child_process';
import { systemCommands } from '../../../src/network/kernel/commands.ts';
import { KernelRules } from '../../../src/network/kernel/nft/rules.ts';
import { kernelExecutor } from '../../../src/network/kernel/netlink/executor.ts';
import { nftSession } from '../../../src/network/kernel/nft/session.ts';
import { kernelView } from '../../../src/network/kernel/netlink/view.ts';
import { planRules } from '../../../src/network/plan/rule-planner.ts';
import { endpoint, network, routing, service } from '../fixtures/routing.ts';

const SERVICES = 120;
const signal = AbortSignal.timeout(60_000);
const app = network('app', 4097, { subnet6: 'fd16:1::/64', gateway6: 'fd16:1::2/64' });
const settings = {
  nodeId: 'node-a',
  address: '192.0.2.1',
  features: { bridgeNetfilter: true, policyRouting: true, conntrackTimeouts: true },
};

/** Services `from` up to `to`, of `tasks` tasks each. */
function plan(from: number, to: number, tasks: number) {
  const ids = Array.from({ length: to - from }, (_, index) => from + index);
  const services = ids.map((id) =>
    service(`s${id}`, {
      virtualIps: [{ networkId: app.id, address: `10.16.1.${id}/24`, address6: `fd16:1::${id}/64` }],
    }),
  );
  const endpoints = ids.flatMap((id) =>
    Array.from({ length: tasks }, (_, slot) => {
      const { networks, ...rest } = endpoint(`s${id}`, slot + 1, { on: [[app, `10.16.${2 + slot}.${id}`]] });
      const both = networks.map((one) => ({ ...one, address6: `fd16:1::${2 + slot}:${id}/64` }));
      return { ...rest, networks: both };
    }),
  );
  return planRules(routing({ networks: [app], services, endpoints }), settings);
}

/** The kernel's ruleset, sorted. */
function listing(): string[] {
  const text = execFileSync('nft', ['-j', '-s', 'list', 'ruleset'], { encoding: 'utf8' });
  const { nftables } = JSON.parse(text.replaceAll(/"handle": \d+/g, '"handle": 0')) as {
    nftables: unknown[];
  };
  return nftables.map((item) => JSON.stringify(item)).sort();
}

async function applyAll(fromScratch: boolean): Promise<string[][]> {
  const rules = new KernelRules({
    nft,
    commands,
    executor: kernelExecutor(commands),
    view: kernelView(commands),
  });
  const listings: string[][] = [];
  for (const next of [plan(1, SERVICES, 3), plan(60, 2 * SERVICES, 2), plan(1, 1, 0)]) {
    if (fromScratch) await rules.removeAll(signal);
    await rules.apply(next, signal);
    listings.push(listing());
    // A foreign transaction forces `verify` to list the tables.
    execFileSync('nft', ['add table ip other; delete table ip other']);
    if (!(await rules.verify(next, signal))) throw new Error('the rules are not as they were applied');
  }
  await rules.removeAll(signal);
  return listings;
}

execFileSync('ip', ['link', 'set', 'lo', 'up']);
execFileSync('ip', ['link', 'add', 'sw4097', 'type', 'bridge']);
const commands = systemCommands();
const nft = nftSession(commands);
const incremental = await applyAll(false);
const fromScratch = await applyAll(true);
await nft.close();
process.stdout.write(JSON.stringify({ incremental, fromScratch }));

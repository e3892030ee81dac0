/**
 * Loads the rules of many services in both ways, as a program for a network namespace of its own: prints what the kernel shows
 * after each change, by text alone and with the bulk by netlink, and whether netlink did its part.
 */
import { execFileSync } from 'node:child_process';
import { systemCommands } from '../../../src/network/kernel/commands.ts';
import { KernelRules } from '../../../src/network/kernel/rules.ts';
import { kernelSession, type NftSession } from '../../../src/network/kernel/session.ts';
import { kernelView } from '../../../src/network/kernel/netlink/view.ts';
import { planRules } from '../../../src/network/plan/services.ts';
import { endpoint, network, routing, service } from '../fixtures/routing.ts';

const SERVICES = 120;
const signal = AbortSignal.timeout(60_000);
const app = network('app', 4097, { subnet6: 'fd16:1::/64', gateway6: 'fd16:1::2/64' });
const settings = {
  nodeId: 'node-a',
  address: '192.0.2.1',
  features: { bridgeNetfilter: true, policyRouting: true, connectionTimes: true },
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

/** What the kernel has, whatever the order it came in. */
function listing(): string[] {
  const text = execFileSync('nft', ['-j', '-s', 'list', 'ruleset'], { encoding: 'utf8' });
  const { nftables } = JSON.parse(text.replaceAll(/"handle": \d+/g, '"handle": 0')) as {
    nftables: unknown[];
  };
  return nftables.map((item) => JSON.stringify(item)).sort();
}

async function follow(nft: NftSession): Promise<string[][]> {
  const rules = new KernelRules(nft, commands, kernelView(commands));
  const listings: string[][] = [];
  for (const next of [plan(1, SERVICES, 3), plan(60, 2 * SERVICES, 2), plan(1, 1, 0)]) {
    await rules.apply(next, signal);
    listings.push(listing());
    // After somebody else's transaction the tables are looked at.
    execFileSync('nft', ['add table ip other; delete table ip other']);
    if (!(await rules.verify(next, signal))) throw new Error('the rules are not as they were applied');
  }
  await rules.removeAll(signal);
  return listings;
}

execFileSync('ip', ['link', 'set', 'lo', 'up']);
execFileSync('ip', ['link', 'add', 'sw4097', 'type', 'bridge']);
const { commands, ...kernel } = kernelSession(systemCommands());
const { loadMuch, ...plain } = kernel;
const byText = await follow(plain);
let transactions = 0;
const byNetlink = await follow({
  ...plain,
  async loadMuch(wanted, current) {
    const loaded = await loadMuch?.(wanted, current);
    transactions += loaded?.transactions ?? 0;
    return loaded ?? { table: current, transactions: 0 };
  },
});
await kernel.close();
process.stdout.write(JSON.stringify({ byText, byNetlink, transactions }));

/**
 * Cost of each path to a task: direct, by virtual IP and by published port, on one host and between two; and the time
 * that the kernel takes to load services and to apply a change.
 *
 * `npm run bench -- network [--runs 3] [--connections 32] [--seconds 2] [--only NAME]`. Needs root and
 * network namespaces but no engine: it uses plain bridges, and processes in namespaces as tasks. Compare the
 * ratios to the first row.
 */
import { parseArgs } from 'node:util';
import { callEngine, callEngineJson } from '../examples/voting/lib/engine-api.ts';
import type { EndpointRecord } from '../src/model/session/messages.ts';
import { type Host, makeTestBed, type TestBed } from '../test/e2e/lib/hosts.ts';
import {
  makePlace,
  type PlainNode,
  PORT,
  route,
  startPlainNode,
  VIRTUAL_IP,
} from '../test/e2e/lib/plain-nodes.ts';
import { missingFor, thisMachine } from '../test/support/needs.ts';
import { endpoint, service } from '../test/support/fixtures/routing.ts';
import { waitFor } from '../test/support/wait.ts';
import { print, printHeading, printTable, ratioText, spreadOf, spreadText } from './lib/results.ts';
import { type Results, measure, serveTask, type Target } from './lib/load.ts';

async function loadFrom(host: Host, enter: readonly string[], target: Target): Promise<Results> {
  const flags = ['--role', 'load', '--host', target.host, '--port', String(target.port)];
  const options = ['--connections', values.connections, '--seconds', values.seconds];
  const argv = [...enter, process.execPath, import.meta.filename, ...flags, ...options];
  return JSON.parse(await host.run(argv, { timeoutMs: 120_000 })) as Results;
}

async function measureWays(bed: TestBed, nodes: readonly PlainNode[], runs: number): Promise<void> {
  const [one, two] = nodes as [PlainNode, PlainNode];
  await route(nodes, []);
  const serve = [process.execPath, import.meta.filename, '--role', 'task'];
  const here = await makePlace(one, 1, serve);
  const there = await makePlace(two, 2, serve);
  const caller = await makePlace(one, 3, ['sleep', 'infinity']);
  const plain = one.host.spawn(
    [process.execPath, import.meta.filename, '--role', 'task', '--port', '9000'],
    'plain',
  );
  const inside = (host: string) => () => loadFrom(one.host, caller.enter, { host, port: PORT });
  const outside = (port: number) => () => loadFrom(bed.client, [], { host: one.host.address, port });
  // Clients cannot reach tasks directly, so published ports are compared with one fixed translation over the same hops.
  const fixed = `table ip fixed {
    chain in { type nat hook prerouting priority dstnat;
      tcp dport 9001 dnat to 10.16.0.11:${PORT}
      tcp dport 9002 dnat to 10.16.0.12:${PORT}
    }
    chain out { type nat hook postrouting priority srcnat;
      meta l4proto tcp ct original proto-dst 9002 masquerade
    }
  }`;
  await one.host.run(['nft', fixed]);
  // Name, tasks behind the service, the load, and the baseline path with the same hops but no service rules.
  const ways = [
    ['task, same host', [here], inside('10.16.1.11'), 'task, same host'],
    ['virtual address, same host', [here], inside(VIRTUAL_IP), 'task, same host'],
    ['task, other host', [there], inside('10.16.1.12'), 'task, other host'],
    ['virtual address, other host', [there], inside(VIRTUAL_IP), 'task, other host'],
    ['client to a program of the node', [here], outside(9_000), 'client to a program of the node'],
    ['fixed DNAT, task there', [here], outside(9_001), 'fixed DNAT, task there'],
    ['published port, task there', [here], outside(PORT), 'fixed DNAT, task there'],
    ['fixed DNAT, task elsewhere', [there], outside(9_002), 'fixed DNAT, task elsewhere'],
    ['published port, task elsewhere', [there], outside(PORT), 'fixed DNAT, task elsewhere'],
  ] as const;
  const results = new Map<string, Results[]>();
  for (let run = 0; run < runs; run++) {
    for (const [name, places, load] of ways) {
      await route(nodes, places);
      const known = results.get(name) ?? [];
      results.set(name, [...known, await waitFor(name, load, { timeoutMs: 180_000 })]);
    }
  }
  const spread = (name: string, key: keyof Results) =>
    spreadOf((results.get(name) ?? []).map((one_) => one_[key]));
  const requests = (name: string) => spread(name, 'requestsPerSecond');
  const rows = ways.map(([name, , , same]) => [
    name,
    spreadText(requests(name), '/s'),
    spreadText(spread(name, 'p99Ms'), 'ms'),
    spreadText(spread(name, 'connectionsPerSecond'), '/s'),
    spreadText(spread(name, 'megabytesPerSecond'), 'MB/s'),
    name === same ? '' : `x ${ratioText(requests(name), requests(same))}`,
  ]);
  printTable([['way', 'requests', '99 % within', 'connections', 'one body', 'of the way above'], ...rows]);
  print();
  await plain.stop();
}

/** Time to load 1,000 services of 10 tasks into the kernel, and to remove one task. */
async function measureRules(nodes: readonly PlainNode[]): Promise<void> {
  const [one] = nodes as [PlainNode];
  const app = one.networks[1];
  const wide = { ...app, subnet: '10.16.0.0/12' };
  const services = Array.from({ length: 1_000 }, (_, index) =>
    service(`s${index}`, {
      virtualIps: [{ networkId: wide.id, address: `10.20.${index >> 8}.${index & 255}/12` }],
    }),
  );
  const endpoints = services.flatMap((_, index) =>
    Array.from({ length: 10 }, (__, slot) =>
      endpoint(`s${index}`, slot + 1, { on: [[wide, `10.${21 + slot}.${index >> 8}.${index & 255}`]] }),
    ),
  );
  const timed = async (changed: readonly EndpointRecord[]): Promise<number> => {
    const json = { networks: one.networks, services, endpoints: changed };
    await callEngine(one.agent, { method: 'POST', path: '/update', json });
    const { followedMs } = await callEngineJson<{ followedMs: number }>(one.agent, {
      method: 'POST',
      path: '/followed',
    });
    return followedMs;
  };
  await route([one], []);
  const loaded = await timed(endpoints);
  const changes: number[] = [];
  for (let i = 1; i <= 20; i++) changes.push(await timed(endpoints.slice(i)));
  print(`1,000 services of 10 tasks in the kernel after ${Math.round(loaded)} ms`);
  print(`one task fewer after ${spreadText(spreadOf(changes), 'ms')}`);
  print();
}

async function main(): Promise<void> {
  const missing = missingFor('hosts', thisMachine);
  if (missing.length > 0) {
    for (const line of missing) print(`NEEDS ${line}`);
    return;
  }
  const bed = await makeTestBed({ hosts: 2 });
  try {
    const nodes = await Promise.all(bed.hosts.map((host) => startPlainNode(bed, host)));
    printHeading('data plane: ways to a task; medians (least..most)');
    if (values.only !== 'rules') await measureWays(bed, nodes, Number(values.runs));
    if (values.only !== 'ways') await measureRules(nodes);
  } finally {
    bed.remove();
  }
}

const { values } = parseArgs({
  options: {
    runs: { type: 'string', default: '3' },
    connections: { type: 'string', default: '32' },
    seconds: { type: 'string', default: '2' },
    only: { type: 'string', default: '' },
    role: { type: 'string', default: 'main' },
    host: { type: 'string', default: '0.0.0.0' },
    port: { type: 'string', default: String(PORT) },
  },
});
if (values.role === 'task') await serveTask({ host: values.host, port: Number(values.port) });
else if (values.role === 'load') {
  const target = { host: values.host, port: Number(values.port) };
  print(JSON.stringify(await measure(target, Number(values.connections), Number(values.seconds))));
} else await main();

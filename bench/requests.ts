/**
 * Time from creating services, one request each, until all their tasks are assigned. The same Docker API requests go to
 * three managers of swarmd and to three of Docker's Swarm mode, alternating on this machine. On both sides the workers
 * have joined and disconnected while their nodes still count as ready, so that they do not compete for the CPUs.
 *
 * swarmd runs twice: with a deployer's token and the audit log, and as a copy of the same source that is held at feature
 * level 3, which has neither.
 *
 * `npm run bench -- requests [--nodes 1000] [--services 1000] [--replicas 10] [--runs 3] [--at-once 32]
 * [--no-swarm-mode]`. Every run has a new cluster, which gets that many services twice. Swarm mode needs root
 * and engines that it can start.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { SUPPORTED_FEATURE_LEVEL, ACCESS_LEVEL } from '../src/base/feature-level.ts';
import { Engine } from '../test/e2e/lib/engine.ts';
import { makeTestBed } from '../test/e2e/lib/hosts.ts';
import { commandOf, editedCopy } from '../test/support/release.ts';
import { swarmdCommand } from '../test/support/swarmd-command.ts';
import { projectRoot } from '../tools/imports/check.ts';
import { canRunEngine } from './lib/bed.ts';
import { print, printHeading, ratioText, spreadOf, spreadText } from './lib/results.ts';
import {
  createServices,
  HEARTBEAT_MS,
  type Load,
  type Managers,
  STEP_MS_MAX,
  startSwarmd,
} from './lib/many-services.ts';
import { initSwarm, joinSwarm } from './lib/swarm-mode.ts';

const { values } = parseArgs({
  options: {
    nodes: { type: 'string', default: '1000' },
    services: { type: 'string', default: '1000' },
    replicas: { type: 'string', default: '10' },
    runs: { type: 'string', default: '3' },
    'at-once': { type: 'string', default: '32' },
    'no-swarm-mode': { type: 'boolean', default: false },
  },
});
const load: Load = {
  services: Number(values.services),
  replicas: Number(values.replicas),
  atOnce: Number(values['at-once']),
};

interface Swarm {
  readonly Version: { readonly Index: number };
  readonly Spec: object;
  readonly JoinTokens: { readonly Manager: string; readonly Worker: string };
  readonly TLSInfo: { readonly TrustRoot: string };
}

const heldBack = editedCopy(projectRoot, mkdtempSync(join(tmpdir(), 'swarmd-bench-')), [
  [
    `SUPPORTED_FEATURE_LEVEL: number = ${SUPPORTED_FEATURE_LEVEL}`,
    `SUPPORTED_FEATURE_LEVEL: number = ${ACCESS_LEVEL - 1}`,
  ],
]);
process.on('exit', () => rmSync(heldBack, { recursive: true, force: true }));

async function startSwarmMode(): Promise<Managers> {
  const bed = await makeTestBed({ hosts: 3 });
  const engines = bed.hosts.map((host) => new Engine(host));
  await Promise.all(engines.map((engine) => engine.start()));
  const [leader, ...others] = engines as [Engine, ...Engine[]];
  await initSwarm(leader);
  // Its one subnet has no address for each of a thousand nodes, which the allocator would try again and again.
  await leader.call({ method: 'DELETE', path: '/networks/ingress' });
  const swarm = await leader.callJson<Swarm>({ method: 'GET', path: '/swarm' });
  await leader.call({
    method: 'POST',
    path: `/swarm/update?version=${swarm.Version.Index}`,
    json: { ...swarm.Spec, Dispatcher: { HeartbeatPeriod: HEARTBEAT_MS * 1e6 } },
  });
  const address = `${leader.host.address}:2377`;
  for (const engine of others) await joinSwarm(engine, leader, 'manager');
  const workers = [process.execPath, `${import.meta.dirname}/lib/swarm-mode-workers.ts`];
  await leader.host.run(
    [...workers, address, swarm.JoinTokens.Worker, values.nodes, swarm.TLSInfo.TrustRoot],
    { timeoutMs: STEP_MS_MAX },
  );
  return { socketPath: leader.socketPath, pids: [], remove: () => bed.remove() };
}

printHeading(
  `requests: ${values.services} x ${load.replicas} tasks, ${load.atOnce} requests at once, 3 managers, ${values.nodes} nodes`,
);
const nodes = Number(values.nodes);
const systems = [
  { name: 'swarmd', start: () => startSwarmd(swarmdCommand, nodes) },
  {
    name: 'swarmd without authorization and audit',
    start: () => startSwarmd(commandOf(heldBack), nodes, false),
  },
  ...(!values['no-swarm-mode'] && canRunEngine('Swarm mode is left out')
    ? [{ name: 'Swarm mode', start: startSwarmMode }]
    : []),
].map((system) => ({ ...system, first: [] as number[], second: [] as number[] }));
for (let run = 0; run < Number(values.runs); run++) {
  for (const { name, start, first, second } of systems) {
    const startedMs = performance.now();
    const managers = await start();
    const setUp = ((performance.now() - startedMs) / 1_000).toFixed(0);
    first.push((await createServices(managers, load, 1)).seconds);
    second.push((await createServices(managers, load, 2)).seconds);
    managers.remove();
    print(
      `run ${run + 1}, ${name}: ${first.at(-1)} s, then ${second.at(-1)} s, after ${setUp} s of setting up`,
    );
  }
}
for (const { name, first, second } of systems)
  print(
    `${name}: in a new cluster ${spreadText(spreadOf(first), 's')}; once more ${spreadText(spreadOf(second), 's')}`,
  );
const [audited, plain] = systems;
const ratio = (round: 'first' | 'second'): string =>
  ratioText(spreadOf(audited?.[round] ?? []), spreadOf(plain?.[round] ?? []));
print(
  `with authorization and audit, to without: ${ratio('first')} in a new cluster, ${ratio('second')} once more`,
);

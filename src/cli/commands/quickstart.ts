/**
 * `quickstart` (`npm start`): runs a single-node cluster with a sample stack and suggests next steps.
 *
 * - The daemon listens on loopback only and resumes an existing data directory.
 * - Ctrl-C leaves nothing running: the tasks stop, and the services stay in the state for the next start.
 */
import { existsSync } from 'node:fs';
import { basename, delimiter, dirname, join, relative, resolve } from 'node:path';
import { sleep } from '../../base/clock.ts';
import type { ServiceView } from '../../model/api.ts';
import type { PortConfig, ServiceSpec } from '../../model/spec.ts';
import type { NodeOptions, RunningNode } from '../../membership/options.ts';
import type { StackPlan } from '../../stacks/compose/load-stack.ts';
import { readProgramFile } from '../../system/program.ts';
import type { Run, SwarmdCommand } from '../command.ts';
import type { ApiConnection, CliEnv } from '../context.ts';
import { engineHostFrom } from '../flags/daemon.ts';
import { waitForExit } from '../daemon/run.ts';
import { reportOutcome } from '../wait/outcome.ts';
import { waitForService } from '../wait/service.ts';
import { plainDeployOptions } from './stack/deploy-options.ts';
import { applyStack } from './stack/deployment.ts';
import { retryOnConflict } from '../../presentation/conflict-retry.ts';
import { printError, printLine } from '../output/format.ts';
import { loadSources, readSources } from '../../projects/sources.ts';
import { withSignal } from '../connection/host.ts';
import { workspaceOf } from './stack/compose-files.ts';

const STACK = 'hello';
const SAMPLE_COMMAND = '__sample';
const SAMPLE_FILE = 'examples/hello/compose.yml';
/** Service label with the digest of the compose file that it was created from. */
const FILE_LABEL = 'swarmd.quickstart.file';
const PORTS_TRIED = 100;
/** Timeouts for the tasks to run and for the published port to open. */
const READY_MS = 120_000;
const OPEN_MS = 10_000;
const POLL_MS = 50;

export function registerQuickstart(program: SwarmdCommand, run: Run): void {
  const command = program
    .sub('quickstart', 'run a single-node cluster with a sample stack')
    .value('--data-dir <dir>', 'data directory', '.swarmd')
    .flag('--exit', 'stop and exit as soon as everything is running')
    .value('--log-level <level>', 'log level', 'warn');
  command.run(run, (_args, self) => quickstart(run.cli, self));
  const sample = program.command(SAMPLE_COMMAND, { hidden: true }) as SwarmdCommand;
  sample.run(run, async () => (await import('../sample-server.ts')).serveSample(run.cli));
}

interface QuickstartFlags {
  readonly dataDir: string;
  readonly exit?: boolean;
  readonly logLevel: NodeOptions['logLevel'];
}

async function quickstart(cli: CliEnv, command: SwarmdCommand): Promise<number> {
  const flags = command.opts<QuickstartFlags>();
  const dataDir = resolve(cli.cwd, flags.dataDir);
  const isNew = !existsSync(join(dataDir, 'identity.json'));
  const plan = await readSample(cli);
  const foreign = await foreignPorts(cli, plan);
  printLine(
    cli,
    isNew ? `Creating a single-node cluster in ${dataDir} …` : `Starting the cluster in ${dataDir} again …`,
  );
  const node = await cli.startNode(optionsOf(cli, dataDir, flags.logLevel), {
    kind: isNew ? 'init' : 'resume',
  });
  const connection = cli.connect(`unix://${node.socketPath}`);
  const api = withSignal(connection, cli.interrupt);
  let exitCode = 1;
  try {
    await deploySample(cli, api, plan, foreign);
    exitCode = await waitAndShow(cli, api, node, dataDir);
    if (exitCode === 0 && flags.exit !== true && !cli.interrupt.aborted) {
      printLine(cli, '\nPress Ctrl-C to stop. The next start resumes this cluster.');
      exitCode = await waitForExit(cli, node, { stopTasks: true });
    }
  } finally {
    connection.close();
    await node.stop({ stopTasks: true });
  }
  return exitCode;
}

function optionsOf(cli: CliEnv, dataDir: string, logLevel: NodeOptions['logLevel']): NodeOptions {
  const engineHost = availableEngine(cli);
  return {
    dataDir,
    listen: { host: '127.0.0.1', port: 0 },
    advertise: { host: '127.0.0.1', port: 0 },
    dataPathAddress: '',
    socketPath: join(dataDir, 'swarmd.sock'),
    dns: null,
    engineHost,
    runtimes: engineHost === null ? ['process'] : ['docker', 'process'],
    labels: {},
    availability: 'active',
    logLevel,
    logFormat: 'text',
  };
}

/** The engine's address, or null if its socket is missing: the sample needs no engine, so that deserves no warning. */
function availableEngine(cli: CliEnv): string | null {
  const host = engineHostFrom(undefined, cli);
  const socket = host?.startsWith('unix://') === true ? host.slice('unix://'.length) : null;
  return socket !== null && !existsSync(socket) ? null : host;
}

async function deploySample(
  cli: CliEnv,
  api: ApiConnection,
  plan: StackPlan,
  foreign: ReadonlySet<number>,
): Promise<void> {
  const existing = await api.call('service.list', { stack: STACK });
  // Manual changes such as scaling are kept as long as the compose file is unchanged.
  if (isDeployed(plan, existing)) {
    for (const service of existing) await moveOffForeignPorts(cli, api, service, foreign);
    return;
  }
  const services: ServiceSpec[] = [];
  for (const spec of plan.services) {
    const before = existing.find((service) => service.spec.name === spec.name)?.spec.endpoint.ports ?? [];
    const ports = await withFreePorts(cli, spec.endpoint.ports, before, foreign);
    services.push({ ...spec, endpoint: { ...spec.endpoint, ports } });
  }
  await applyStack(cli, api, { ...plan, services }, { ...plainDeployOptions, prune: true });
}

/** Moves the published ports of an existing service that other programs have taken. */
async function moveOffForeignPorts(
  cli: CliEnv,
  api: ApiConnection,
  { id, spec }: ServiceView,
  foreign: ReadonlySet<number>,
): Promise<void> {
  const before = spec.endpoint.ports;
  const ports = await withFreePorts(cli, before, before, foreign);
  if (ports.every((port, i) => port === before[i])) return;
  await retryOnConflict(async () => {
    const { meta, spec: latest } = await api.call('service.inspect', { ref: id });
    const moved = { ...latest, endpoint: { ...latest.endpoint, ports } };
    await api.call('service.update', { ref: id, version: meta.version, spec: moved });
  });
}

async function waitAndShow(
  cli: CliEnv,
  api: ApiConnection,
  node: RunningNode,
  dataDir: string,
): Promise<number> {
  const services = await api.call('service.list', { stack: STACK });
  for (const service of services) {
    const { spec } = service;
    printLine(cli, `Waiting for ${spec.name} …`);
    const wait = { quiet: false, watchMaxMs: 0, timeoutMs: READY_MS };
    const outcome = await waitForService(cli, api, service, wait);
    if (outcome.kind !== 'converged') return reportOutcome(cli, outcome, true, spec.name);
  }
  // List again: the managers allocate dynamic ports shortly after a service is created.
  const ready = await api.call('service.list', { stack: STACK });
  const [port] = ready.flatMap(({ spec, endpoint }) =>
    spec.endpoint.ports.map(({ publishedPort }, i) => publishedPort || endpoint.ports[i]?.publishedPort),
  );
  if (port !== undefined) await waitUntilOpen(cli, port);
  const shownDir = relative(cli.cwd, dataDir);
  printNext(cli, port, node, shownDir === '' || shownDir.startsWith('..') ? dataDir : shownDir);
  return 0;
}

async function readSample(cli: CliEnv): Promise<StackPlan> {
  const text = readProgramFile(SAMPLE_FILE);
  const files = { composeFile: [] };
  const input = {
    ...(await readSources(workspaceOf(cli), STACK, files)),
    sources: [{ file: SAMPLE_FILE, text }],
  };
  const plan = await loadSources(workspaceOf(cli), input, files);
  const { createHash } = await import('node:crypto');
  const digest = createHash('sha256').update(text);
  const { executable } = cli;
  if (executable === null) return withLabel(plan, digest.digest('hex'));
  // The path is part of the digest, so that the sample follows an executable that was moved.
  return withLabel(withCommand(plan, [executable, SAMPLE_COMMAND]), digest.update(executable).digest('hex'));
}

function withCommand(plan: StackPlan, argv: readonly string[]): StackPlan {
  const services = plan.services.map((spec) => ({
    ...spec,
    task: { ...spec.task, container: { ...spec.task.container, command: [], args: argv } },
  }));
  return { ...plan, services };
}

function withLabel(plan: StackPlan, digest: string): StackPlan {
  const services = plan.services.map((spec) => ({
    ...spec,
    labels: { ...spec.labels, [FILE_LABEL]: digest },
  }));
  return { ...plan, services };
}

function isDeployed(plan: StackPlan, existing: readonly ServiceView[]): boolean {
  return plan.services.every((spec) => {
    const found = existing.find((service) => service.spec.name === spec.name);
    return found !== undefined && found.spec.labels[FILE_LABEL] === spec.labels[FILE_LABEL];
  });
}

/** Waits until the published port accepts connections, which is shortly after the tasks run. */
async function waitUntilOpen(cli: CliEnv, port: number): Promise<void> {
  const deadline = cli.clock.monotonicMs() + OPEN_MS;
  while (!(await cli.isPortOpen(port))) {
    if (cli.clock.monotonicMs() > deadline) {
      printError(cli, `warning: port ${port} does not accept connections yet; is another program using it?`);
      return;
    }
    await sleep(cli.clock, POLL_MS, cli.interrupt);
  }
}

/** Candidate ports of the sample that other programs hold. Call this before the node starts and binds its own. */
async function foreignPorts(cli: CliEnv, plan: StackPlan): Promise<ReadonlySet<number>> {
  const foreign = new Set<number>();
  for (const { publishedPort: first } of plan.services.flatMap((spec) => spec.endpoint.ports)) {
    for (let port = first; port < first + PORTS_TRIED; port++)
      if (!(await cli.isPortFree(port))) foreign.add(port);
  }
  return foreign;
}

/** Keeps the ports published `before`; a new port, or one that another program holds, gets the next free number. */
async function withFreePorts(
  cli: CliEnv,
  ports: readonly PortConfig[],
  before: readonly PortConfig[],
  foreign: ReadonlySet<number>,
): Promise<readonly PortConfig[]> {
  const found: PortConfig[] = [];
  for (const [i, port] of ports.entries()) {
    const kept = before[i]?.publishedPort;
    const desired = kept ?? port.publishedPort;
    const published = kept === undefined || foreign.has(kept) ? await freePort(cli, desired) : kept;
    if (published !== desired)
      printLine(cli, `Port ${desired} is taken by another program; using ${published} instead.`);
    found.push(published === port.publishedPort ? port : { ...port, publishedPort: published });
  }
  return found;
}

/** The first free port from `first` on; `first` if none is found. */
async function freePort(cli: CliEnv, first: number): Promise<number> {
  for (let port = first; port < first + PORTS_TRIED; port++) {
    if (await cli.isPortFree(port)) return port;
  }
  return first;
}

/** What a user types to run this program. */
function commandName({ executable, env }: CliEnv): string {
  if (executable === null) return 'npx swarmd';
  const isInPath = (env['PATH'] ?? '').split(delimiter).includes(dirname(executable));
  return isInPath ? basename(executable) : executable;
}

function printNext(cli: CliEnv, port: number | undefined, node: RunningNode, dataDir: string): void {
  const print = (line: string): void => printLine(cli, line);
  const swarmd = `${commandName(cli)} --data-dir ${dataDir}`;
  print('');
  print('Everything runs.');
  if (port !== undefined) print(`\n  Open http://127.0.0.1:${port} (reload it: the tasks respond in turn)\n`);
  print('Try in another terminal, in this directory:');
  print(`  ${swarmd} dashboard`);
  print(`  ${swarmd} service ls`);
  print(`  ${swarmd} stack ps ${STACK}`);
  print(`  ${swarmd} service scale ${STACK}_web=5`);
  print(`  ${swarmd} service update --env-add GREETING=Hi ${STACK}_web`);
  print(`  ${swarmd} service logs ${STACK}_web`);
  print(`  ${swarmd} --help`);
  print(`\nThe node is ${node.nodeId}, its files are in ${dataDir}.`);
}

/** The `network` commands. */
import { hasCode, SwarmdError } from '../../base/errors.ts';
import { connectWithNames, networksChanged } from '../../http/client-attach.ts';
import { containerNames, type InspectedContainer } from '../../model/attached-container.ts';
import type { Network, Task } from '../../model/objects.ts';
import type { NetworkSpec } from '../../model/spec.ts';
import { FlagReader, keyValues, unwrap } from '../flags/values.ts';
import { hasEnded } from '../../model/task-state.ts';
import { parseDurationMs } from '../../model/quantities.ts';
import type { ApiConnection, Endpoint, CliEnv } from '../context.ts';
import { UsageError, type Run, type SwarmdCommand } from '../command.ts';
import { labelsText, naturalCompare, shortId } from '../../presentation/format.ts';
import { matchesFilter, matchesLabels, parseFilters } from '../flags/filters.ts';
import { endpointOf, withApi, withConnectionFlags } from '../connection/host.ts';
import { findEach, withNearestName } from '../connection/lookup.ts';
import { taskName } from '../output/rows.ts';
import { columnsOf, printInspect, printLine, printList } from '../output/format.ts';
import { withListFlags } from './service/list.ts';
import { runForEach, runWithApi } from '../connection/run.ts';
import { compact } from '../../base/compact.ts';

const columns = columnsOf(['NETWORK ID', 'ID'], 'Name', 'Driver', 'Scope');

export function registerNetwork(program: SwarmdCommand, run: Run): void {
  const network = program.sub('network', 'manage networks');
  registerCreate(network, run);
  registerList(network, run);
  registerInspect(network, run);
  registerRemove(network, run);
  registerPrune(network, run);
  registerConnect(network, run);
}

function registerCreate(parent: SwarmdCommand, run: Run): void {
  const command = parent
    .sub('create', 'create a network')
    .argument('<name>', 'name')
    .value('-d, --driver <driver>', `${drivers.join(', ')} (default: overlay; bridge with --config-from)`)
    .list('--subnet <cidr>', 'subnet such as 10.5.0.0/24 (default: from the pool), one per IP version')
    .value('--subnet-size <bits>', "prefix length of the subnet from the pool (default: the cluster's)")
    .value('--gateway <address>', 'gateway address in the IPv4 subnet')
    .value('--ip-range <cidr>', 'allocate task addresses from this part of the IPv4 subnet')
    .value('--config-from <network>', 'take addresses and options from this config-only network of each node')
    .flag('--ipv6', 'also assign IPv6 addresses')
    .flag('--attachable', 'allow standalone containers to attach')
    .flag('--internal', 'block external traffic')
    .flag('--ingress', 'use as the routing mesh network for published ports')
    .list('--label <name=value>', 'label')
    .list('-o, --opt <name=value>', 'driver option')
    .oneOf('--scope <scope>', 'scope of the network; always cluster-wide', ['swarm'])
    .flag('--ipv4', 'no effect: tasks always get IPv4 addresses')
    .refuses(
      {
        '--aux-address <name=address>': 'the managers allocate addresses; reserve some with --ip-range',
        '--config-only': 'create it on each node with docker network create',
        '--ipam-driver <driver>': 'the managers allocate addresses',
        '--ipam-opt <name=value>': 'the managers allocate addresses',
      },
      ['default'],
    );
  withConnectionFlags(command).run(run, (args, self) => {
    const { cli } = run;
    const spec = networkSpecOf(args[0] ?? '', new FlagReader(self.opts()));
    return withApi(self, cli, async (api) => {
      const network = await api.call('network.create', { spec });
      printLine(cli, network.id);
    });
  });
}

const drivers = ['overlay', 'bridge', 'host', 'macvlan', 'ipvlan'] as const;

function networkSpecOf(name: string, flags: FlagReader): NetworkSpec {
  const subnets = flags.list('subnet');
  const [subnet, ...more] = subnets.filter((text) => !text.includes(':'));
  const [subnet6, ...more6] = subnets.filter((text) => text.includes(':'));
  if (more.length + more6.length > 0)
    throw new UsageError('--subnet: a network has one subnet for IPv4 and one for IPv6');
  if (subnet === undefined && (flags.has('gateway') || flags.has('ip-range')))
    throw new UsageError('--gateway and --ip-range require --subnet', '', 1);
  if (flags.bool('ipv4') === false) throw new UsageError('--ipv4: tasks always get IPv4 addresses');
  return {
    name,
    labels: keyValues('label', flags.list('label')),
    driver: flags.oneOf('driver', drivers) ?? (flags.has('config-from') ? 'bridge' : 'overlay'),
    internal: flags.bool('internal') ?? false,
    attachable: flags.bool('attachable') ?? false,
    ingress: flags.bool('ingress') ?? false,
    driverOptions: keyValues('opt', flags.list('opt')),
    ...compact({
      subnet,
      subnet6,
      subnetSize: flags.count('subnet-size'),
      gateway: flags.text('gateway'),
      configFrom: flags.text('config-from'),
      ipRange: flags.text('ip-range'),
      ipv6: subnet6 === undefined ? flags.bool('ipv6') : true,
    }),
  };
}

function registerList(parent: SwarmdCommand, run: Run): void {
  const command = withListFlags(parent.sub('ls', 'list networks').alias('list')).flag(
    '--no-trunc',
    'do not truncate ids',
  );
  runWithApi(command, run, async (api, cli) => {
    const options = command.opts<{ filter: string[]; format?: string; quiet?: boolean; trunc?: boolean }>();
    const filters = parseFilters(options.filter, ['id', 'name', 'label', 'driver', 'scope']);
    const networks = await api.call('network.list', { stack: null });
    const rows = networks
      .filter(
        ({ id, spec }) =>
          matchesFilter(filters, 'id', (value) => id.startsWith(value)) &&
          matchesFilter(filters, 'name', (value) => spec.name.includes(value)) &&
          matchesFilter(filters, 'driver', (value) => spec.driver === value) &&
          matchesFilter(filters, 'scope', (value) => value === 'swarm') &&
          matchesLabels(filters, 'label', spec.labels),
      )
      .sort((a, b) => naturalCompare(a.spec.name, b.spec.name))
      .map(({ id, spec, subnet }) => ({
        ID: shortId(id, options.trunc === false),
        Name: spec.name,
        Driver: spec.driver,
        Scope: 'swarm',
        Internal: String(spec.internal),
        Subnet: subnet,
        Labels: labelsText(spec.labels),
      }));
    printList(cli, rows, columns, options);
  });
}

function registerInspect(parent: SwarmdCommand, run: Run): void {
  const command = parent
    .sub('inspect', 'show details of networks')
    .argument('<network...>', 'names or ids')
    .value('-f, --format <format>', 'json or a template')
    .flag('-v, --verbose', 'include attached services and tasks');
  runWithApi(command, run, async (api, cli, refs) => {
    const { format, verbose } = command.opts<{ format?: string; verbose?: boolean }>();
    const { found, exitCode } = await findEach(cli, refs, async (ref) => {
      const network = await inspectNetwork(api, ref);
      return verbose === true ? { ...network, services: await usersOf(api, network) } : network;
    });
    printInspect(cli, found, format);
    return exitCode;
  });
}

async function inspectNetwork(api: ApiConnection, ref: string): Promise<Network> {
  try {
    return await api.call('network.inspect', { ref });
  } catch (error) {
    const networks = await api.call('network.list', { stack: null });
    throw withNearestName(
      error,
      ref,
      networks.map((network) => network.spec.name),
    );
  }
}

/** The services attached to a network, each with its virtual IP and task addresses there. */
async function usersOf(api: ApiConnection, network: Network): Promise<object> {
  const services = await api.call('service.list', { stack: null });
  const users = services.filter(({ spec }) => spec.task.networks.some(({ target }) => target === network.id));
  // The tasks of a large cluster do not fit into one response.
  const tasks = new Map<string, readonly Task[]>();
  for (const { id } of users) {
    try {
      tasks.set(id, await api.call('task.list', { service: id, node: null, stack: null }));
    } catch (error) {
      if (!hasCode(error, 'NOT_FOUND')) throw error;
    }
  }
  return Object.fromEntries(
    users.map(({ id, spec, endpoint }) => [
      spec.name,
      {
        virtualIp: endpoint.virtualIps.find((ip) => ip.networkId === network.id)?.address ?? '',
        tasks: (tasks.get(id) ?? [])
          .filter((task) => !hasEnded(task))
          .map((task) => ({
            id: task.id,
            name: taskName(task),
            nodeId: task.nodeId,
            address: task.networks.find((at) => at.networkId === network.id)?.address ?? '',
          })),
      },
    ]),
  );
}

function registerRemove(parent: SwarmdCommand, run: Run): void {
  const command = parent
    .sub('rm', 'remove networks')
    .alias('remove')
    .argument('<network...>', 'names or ids')
    .flag('-f, --force', 'ignore networks that do not exist');
  runForEach(command, run, async (api, cli, ref) => {
    try {
      const { id } = await inspectNetwork(api, ref);
      await api.call('network.remove', { ref: id });
    } catch (error) {
      const isGone = error instanceof SwarmdError && error.code === 'NOT_FOUND';
      if (!isGone || command.opts<{ force?: boolean }>().force !== true) throw error;
      return;
    }
    printLine(cli, ref);
  });
}

function registerPrune(parent: SwarmdCommand, run: Run): void {
  const command = parent
    .sub('prune', 'remove unused networks')
    .list('--filter <key=value>', 'label=NAME[=VALUE], label!=NAME[=VALUE], or until=AGE such as 24h')
    .flag('-f, --force', 'do not ask for confirmation');
  runWithApi(command, run, async (api, cli) => {
    const matches = pruneFilter(command.opts<{ filter: string[] }>().filter, cli.clock.nowMs());
    const [networks, services] = await Promise.all([
      api.call('network.list', { stack: null }),
      api.call('service.list', { stack: null }),
    ]);
    const used = new Set(services.flatMap(({ spec }) => spec.task.networks.map(({ target }) => target)));
    const unused = networks.filter(
      (network) => !network.spec.ingress && !used.has(network.id) && matches(network),
    );
    if (command.opts<{ force?: boolean }>().force !== true) {
      const question = `This will remove ${unused.length} networks that no service uses: ${unused.map(({ spec }) => spec.name).join(', ')}`;
      if (unused.length > 0 && !(await confirmed(cli, question))) return;
    }
    const removed: string[] = [];
    for (const { id, spec } of unused) {
      await api.call('network.remove', { ref: id });
      removed.push(spec.name);
    }
    if (removed.length > 0) printLine(cli, `Deleted Networks:\n${removed.join('\n')}\n`);
  });
}

/** The predicate for the `--filter` values of `network prune`. */
function pruneFilter(values: readonly string[], nowMs: number): (network: Network) => boolean {
  const without = values.filter((value) => value.startsWith('label!='));
  const filters = parseFilters(
    values.filter((value) => !value.startsWith('label!=')),
    ['label', 'until'],
  );
  const excluded = parseFilters(
    without.map((value) => value.replace('!=', '=')),
    ['label'],
  );
  const ages = (filters.get('until') ?? []).map((age) => unwrap('filter', parseDurationMs(age)));
  return ({ spec, meta }) =>
    matchesLabels(filters, 'label', spec.labels) &&
    (without.length === 0 || !matchesLabels(excluded, 'label', spec.labels)) &&
    ages.every((age) => nowMs - meta.createdAt >= age);
}

async function confirmed(cli: CliEnv, question: string): Promise<boolean> {
  cli.terminal.stderr.write(`${question}.\nAre you sure you want to continue? [y/N] `);
  return /^y(es)?$/i.test((await cli.readLine()).trim());
}

/** `connect` and `disconnect` act on standalone containers; services are attached through their spec. */
function registerConnect(parent: SwarmdCommand, run: Run): void {
  for (const [verb, what] of [
    ['connect', 'connect a container on this node to an attachable network'],
    ['disconnect', 'disconnect a container on this node from a network'],
  ] as const) {
    const command = parent
      .sub(verb, what)
      .argument('<network>', 'name or id')
      .argument('<container>', 'name or id on this node');
    if (verb === 'connect') {
      command.value('--ip <address>', 'IPv4 address in the network (default: any)').refuses({
        '--ip6 <address>': 'the IPv6 address is derived from the IPv4 address',
        '--alias <name>': 'only services have aliases; use the address',
        '--driver-opt <name=value>': 'swarmd manages the network itself',
        '--gw-priority <number>': 'the default route is not changed',
        '--link <container>': 'only services have aliases; use the address',
        '--link-local-ip <address>': 'the managers allocate addresses',
      });
    } else {
      command.flag('-f, --force', 'no effect: the container is always disconnected');
    }
    runWithApi(command, run, async (api, cli, [ref = '', container = '']) => {
      const options = { signal: cli.interrupt };
      const { nodeId } = await api.call('info', {});
      const inspect = () => inspectContainer(cli, endpointOf(command, cli), container);
      const found = await inspect();
      const place = { ref, node: nodeId, container: found.Id };
      if (verb === 'connect') {
        const params = {
          ...place,
          address: command.opts<{ ip?: string }>().ip ?? null,
          names: containerNames(found, []),
        };
        await connectWithNames((one) => api.call('network.connect', one), params);
      } else await api.call('network.disconnect', place);
      await networksChanged(found, inspect, cli.clock, options.signal);
    });
  }
}

/** Inspects a container on the daemon's engine, by name or id prefix. */
async function inspectContainer(cli: CliEnv, endpoint: Endpoint, ref: string): Promise<InspectedContainer> {
  const path = `/containers/${encodeURIComponent(ref)}/json`;
  const { status, body } = await cli.queryEngine(endpoint, path, {}, cli.interrupt);
  const { Id: id, message } = (body ?? {}) as { Id?: string; message?: string };
  if (status === 200 && id !== undefined) return body as InspectedContainer;
  if (status === 404) throw new SwarmdError('NOT_FOUND', `No such container: ${ref} on this node`);
  throw new SwarmdError(
    'UNAVAILABLE',
    message ?? `the node's container engine is not responding (${status})`,
  );
}

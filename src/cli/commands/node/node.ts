/** The `node` commands; `add` and `upgrade` are implemented in files of their own. */
import type { NodeView } from '../../../model/api.ts';
import type { RemovedNode } from '../../../model/api/views.ts';
import { escapeValue } from '../../../base/control-characters.ts';
import { isReadmitted, READMISSION_MS, readmitAdvice } from '../../../model/session/readmission.ts';
import type { NodeSpec } from '../../../model/spec.ts';
import { FlagReader, keyValues } from '../../flags/values.ts';
import { UsageError, fullName, type Run, type SwarmdCommand } from '../../command.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { matchesFilter, matchesLabels, parseFilters } from '../../flags/filters.ts';
import { printForecast } from '../../output/forecast.ts';
import { withApi, withConnectionFlags } from '../../connection/host.ts';
import { withAtFlag } from '../../connection/past.ts';
import { retryOnConflict } from '../../../presentation/conflict-retry.ts';
import { findEach, forEachRef, inspectNode } from '../../connection/lookup.ts';
import { printError, printInspect, printLine, printList, printWarnings } from '../../output/format.ts';
import { naturalCompare } from '../../../presentation/format.ts';
import { nodeColumns, nodeRow } from '../../output/rows.ts';
import { printTasks, withListFlags, withTaskFlags } from '../service/list.ts';
import { changeTaints } from '../../flags/placement-rules.ts';
import { abandonAdvice, fallbackAdvice } from '../../../model/placement/local-volumes.ts';
import { runForEach, runWithApi } from '../../connection/run.ts';
import { conditionColumns, readUsage, usageColumns, usageRow } from './usage.ts';
import { managerCountWarnings } from '../../../model/status/manager-count.ts';

export function registerNode(program: SwarmdCommand, run: Run): void {
  const node = program.sub('node', 'manage nodes');
  registerList(node, run);
  registerAdd(node, run);
  registerInspect(node, run);
  registerUpdate(node, run);
  registerUpgrade(node, run);
  registerRole(node, run, 'promote', 'manager');
  registerRole(node, run, 'demote', 'worker');
  registerPs(node, run);
  registerReadmit(node, run);
  registerRemove(node, run);
}

function registerReadmit(parent: SwarmdCommand, run: Run): void {
  const command = parent
    .sub('readmit', 'let nodes whose certificates have expired return, with their ids, labels and volumes')
    .argument('<node...>', 'names or ids');
  runForEach(command, run, async (api, cli, ref) => {
    const { description } = await api.call('node.readmit', { ref: (await inspectNode(api, ref)).id });
    const within = `${READMISSION_MS / 3_600_000} hours`;
    printLine(
      cli,
      escapeValue(
        `Node ${description.hostname} is readmitted, and returns if its daemon runs within ${within}.`,
      ),
    );
  });
}

function withRolloutFlags(command: SwarmdCommand): SwarmdCommand {
  command
    .list(
      '--binary <path>',
      'executable to install, or .deb to upgrade, one for each architecture (default: this one, and the files beside it)',
    )
    .value('--timeout <duration>', 'how long to wait for a node to be ready (default: 2m)');
  return withConnectionFlags(command);
}

function registerAdd(parent: SwarmdCommand, run: Run): void {
  const command = parent
    .sub('add', 'install swarmd on a host over ssh and join it to the cluster')
    .argument('<ssh://user@host>', 'the host; the user is root or has passwordless sudo')
    .flag('--manager', 'join as a manager')
    .value('--advertise-addr <host:port>', 'address advertised to other nodes (default: detected)')
    .value('--listen-addr <host:port>', 'listen address for other nodes (default: 0.0.0.0:2377)')
    .value(
      '--data-path-addr <address>',
      'address for traffic between tasks (default: the advertised address)',
    )
    .oneOf('--availability <state>', 'availability of the node', ['active', 'pause', 'drain'])
    .value('--node-data-dir <directory>', 'data directory on the host (default: /var/lib/swarmd)')
    .value('--engine-host <address>', 'Docker Engine on the host, or "none" (default: /var/run/docker.sock)');
  withRolloutFlags(command).run(run, async ([url = ''], self) =>
    (await import('./add.ts')).addNode(run.cli, self, url),
  );
}

function registerUpgrade(parent: SwarmdCommand, run: Run): void {
  const command = parent
    .sub('upgrade', 'upgrade nodes over ssh: workers first, the leader last; tasks keep running')
    .argument('[node...]', 'names or ids (default: all)')
    .list('--ssh <node=address>', 'ssh address of a node not added with `node add`: web1=ssh://root@web1')
    .flag('--dry-run', 'show the order and check the hosts; nothing is changed');
  withRolloutFlags(command).run(run, async (refs, self) =>
    (await import('./upgrade.ts')).upgradeNodes(run.cli, self, refs),
  );
}

/** `node promote` and `node demote`, which change one node at a time. */
function registerRole(parent: SwarmdCommand, run: Run, name: string, role: NodeSpec['role']): void {
  const help = role === 'manager' ? 'promote workers to managers' : 'demote managers to workers';
  const command = parent.sub(name, help).argument('<node...>', 'names, ids or "self"');
  runWithApi(command, run, (api, cli, refs) =>
    watchingManagers(cli, api, (changed) =>
      forEachRef(cli, refs, async (ref) =>
        printLine(cli, await retryOnConflict(() => setRole(cli, api, ref, role, changed))),
      ),
    ),
  );
}

/** The new role of each node that a command has changed. A removed one counts as a worker. */
type RoleChanges = Map<string, NodeSpec['role']>;

/** Warns of the number of managers that `work` leaves. The nodes are listed first, since it may demote this one. */
async function watchingManagers<T>(
  cli: CliEnv,
  api: ApiConnection,
  work: (changed: RoleChanges) => Promise<T>,
): Promise<T> {
  // If this fails, so does `work`, with its own message and exit code.
  const before = await api.call('node.list', {}).catch(() => []);
  const changed: RoleChanges = new Map();
  const result = await work(changed);
  const after = before.map(({ id, spec }) => ({ spec: { role: changed.get(id) ?? spec.role } }));
  if (before.some(({ spec }, index) => spec.role !== after[index]?.spec.role))
    printWarnings(cli, managerCountWarnings(after));
  return result;
}

async function setRole(
  cli: CliEnv,
  api: ApiConnection,
  ref: string,
  role: NodeSpec['role'],
  changed: RoleChanges,
): Promise<string> {
  const node = await inspectNode(api, ref);
  const { hostname } = node.description;
  if (node.spec.role === role) return `Node ${hostname} is already a ${role}.`;
  const params = { ref: node.id, version: node.meta.version, spec: { ...node.spec, role } };
  const updated = await api.call('node.update', params);
  changed.set(node.id, role);
  printWarnings(cli, updated.warnings);
  return role === 'manager'
    ? `Node ${hostname} promoted to a manager in the swarm.`
    : `Manager ${hostname} demoted in the swarm.`;
}

function registerList(parent: SwarmdCommand, run: Run): void {
  const list = parent
    .sub('ls', 'list nodes')
    .alias('list')
    .flag('--versions', "add a column with each node's swarmd version")
    .flag(
      '--usage',
      "add columns with each host's usage, reservations and conditions (default in a terminal)",
    );
  runWithApi(withListFlags(withAtFlag(list)), run, async (api, cli) => {
    const options = list.opts<{
      filter: string[];
      format?: string;
      quiet?: boolean;
      versions?: boolean;
      usage?: boolean;
    }>();
    const [nodes, info] = await Promise.all([api.call('node.list', {}), api.call('info', {})]);
    const filters = parseFilters(options.filter, ['id', 'label', 'node.label', 'membership', 'name', 'role']);
    const listed = nodes
      .filter(
        (node) =>
          matchesFilter(filters, 'id', (value) => node.id.startsWith(value)) &&
          matchesFilter(filters, 'name', (value) => node.description.hostname.startsWith(value)) &&
          matchesFilter(filters, 'role', (value) => node.spec.role === value) &&
          matchesFilter(filters, 'membership', (value) => value === 'accepted') &&
          matchesLabels(filters, 'label', node.description.engineLabels) &&
          matchesLabels(filters, 'node.label', node.spec.labels),
      )
      .sort((a, b) => naturalCompare(a.description.hostname, b.description.hostname));
    // Scripts keep the columns of the releases.
    const isWide = options.usage ?? cli.terminal.isTty;
    const usageOf = showsUsage(options, isWide) ? await readUsage(api, []) : null;
    const rows = listed.map((node) => ({
      ...nodeRow(node, info.nodeId),
      ...(usageOf && usageRow(usageOf(node.id))),
    }));
    const extra = options.versions === true ? [['VERSION', 'Version'] as const] : [];
    const conditions = rows.some((row) => row['Conditions'] !== '') ? conditionColumns : [];
    printList(cli, rows, [...nodeColumns, ...extra, ...(isWide ? [...usageColumns, ...conditions] : [])], {
      ...options,
      optional: optionalHeaders(nodes, options),
    });
    if (options.format === undefined && options.quiet !== true) {
      for (const text of managerCountWarnings(nodes)) printError(cli, `Warning: ${text}`);
      printNodeWarnings(cli, listed);
    }
  });
}

/** What a narrow terminal may hide. Only its id tells a node from another of the same name. */
function optionalHeaders(nodes: readonly NodeView[], { usage }: { readonly usage?: boolean }): string[] {
  const hasNamesakes = new Set(nodes.map(({ description }) => description.hostname)).size < nodes.length;
  return [
    ...(usage === true ? [] : usageColumns.map(([header]) => header)),
    ...(hasNamesakes ? [] : ['ID']),
    'ENGINE VERSION',
  ];
}

/** Scripts that poll for other fields should not wait for the nodes. */
function showsUsage(
  { format = '', quiet }: { readonly format?: string; readonly quiet?: boolean },
  isWide: boolean,
): boolean {
  if (format === '' || format === 'table') return isWide && quiet !== true;
  return /json|cpu|memory|disk|inodes|reserved/i.test(format);
}

/** Warnings printed below `node ls`; further ones are only counted. */
const WARNINGS_MAX = 5;

/** Skips nodes that are down, whose last warnings may be stale. */
function printNodeWarnings(cli: CliEnv, nodes: readonly NodeView[]): void {
  const waiting = nodes
    .filter(
      ({ readmission }) =>
        readmission?.expiredAt !== undefined && !isReadmitted(readmission, cli.clock.nowMs()),
    )
    .map(({ id, description }) => `${description.hostname}: ${readmitAdvice(id)}`);
  for (const line of waiting) printError(cli, `Warning: ${escapeValue(line)}`);
  const lines = nodes
    .filter(({ status }) => status.state !== 'down')
    .flatMap(({ description: { hostname, warnings = [] } }) =>
      warnings.map((text) => `${hostname}: ${text}`),
    );
  for (const line of lines.slice(0, WARNINGS_MAX)) printError(cli, `Warning: ${line}`);
  if (lines.length > WARNINGS_MAX)
    printError(cli, `and ${lines.length - WARNINGS_MAX} more; see "swarmd node inspect --pretty NODE"`);
}

function registerInspect(parent: SwarmdCommand, run: Run): void {
  const command = parent
    .sub('inspect', 'show details of nodes')
    .argument('<node...>', 'names, ids or "self"')
    .value('-f, --format <format>', 'json or a template such as "{{.Status.State}}"')
    .flag('--pretty', 'print in a human-readable format');
  runWithApi(withAtFlag(command), run, async (api, cli, refs) => {
    const { format, pretty } = command.opts<{ format?: string; pretty?: boolean }>();
    const { found, exitCode } = await findEach(cli, refs, (ref) => inspectNode(api, ref));
    const isRead = found.length > 0 && (format === undefined || /json|hostUsage/i.test(format));
    const usageOf = isRead
      ? await readUsage(
          api,
          found.map(({ id }) => id),
        )
      : null;
    if (pretty === true) {
      const { drainHolds } = await import('./drain.ts');
      const { prettyNode } = await import('../../../presentation/pretty.ts');
      for (const node of found)
        cli.terminal.stdout.write(prettyNode(node, await drainHolds(api, node), usageOf?.(node.id)));
    } else
      printInspect(
        cli,
        found.map((node) => ({ ...node, hostUsage: usageOf?.(node.id).host })),
        format,
      );
    return exitCode;
  });
}

function registerUpdate(parent: SwarmdCommand, run: Run): void {
  const command = parent
    .sub('update', 'update the labels, taints, availability or role of a node')
    .argument('<node>', 'name, id or "self"')
    .value('--availability <state>', 'active, pause (no new tasks) or drain (tasks move away)')
    .list('--label-add <name=value>', 'add or change a label')
    .list('--label-rm <name>', 'remove a label')
    .list(
      '--taint-add <taint>',
      'keep tasks off the node: KEY[=VALUE][:no-schedule|prefer-no-schedule|no-execute]',
    )
    .list('--taint-rm <taint>', 'remove the taints that match KEY[=VALUE][:EFFECT]')
    .flag('--dry-run', 'with --availability drain: show where its tasks would go; nothing is changed')
    .flag('--force', 'with --availability drain: ignore disruption budgets')
    .flag(
      '--move-volumes',
      'with --availability drain: move its local volumes too; their tasks run until then',
    )
    .flag('--wait', 'with --availability drain: wait until its tasks have stopped')
    .value('--role <role>', 'worker or manager');
  withConnectionFlags(command).run(run, (args, self) => {
    const { cli } = run;
    const flags = new FlagReader(self.opts());
    const availability = flags.oneOf('availability', ['active', 'pause', 'drain']);
    const role = flags.oneOf('role', ['worker', 'manager']);
    const changesTaints = flags.has('taint-add') || flags.has('taint-rm');
    if (
      (availability ?? role) === undefined &&
      !changesTaints &&
      !flags.has('label-add') &&
      !flags.has('label-rm')
    ) {
      throw new UsageError(
        'nothing to change; specify --availability, --role, --label-add, --label-rm, --taint-add or --taint-rm',
        fullName(self),
        1,
      );
    }
    const dryRun = flags.bool('dry-run') === true;
    for (const name of ['dry-run', 'force', 'move-volumes', 'wait']) {
      if (flags.bool(name) === true && availability !== 'drain')
        throw new UsageError(`--${name} requires --availability drain`, fullName(self));
    }
    const moveVolumes = flags.bool('move-volumes');
    if (dryRun && moveVolumes === true)
      throw new UsageError('--dry-run cannot forecast --move-volumes', fullName(self));
    return withApi(self, cli, async (api) => {
      if (dryRun) {
        const node = await inspectNode(api, args[0] ?? '');
        const params = { lose: [], drain: [node.id] };
        const forecast = await api.call('node.forecast', params);
        printForecast(cli, forecast, undefined);
        return 0;
      }
      const added = keyValues('label-add', flags.list('label-add'));
      const nodes = role === undefined ? [] : await api.call('node.list', {});
      const updated = await retryOnConflict(async () => {
        const { id, meta, spec: before } = await inspectNode(api, args[0] ?? '');
        const kept = flags.withoutKeys('label', Object.entries(before.labels), ([name]) => name);
        const spec: NodeSpec = {
          ...before,
          availability: availability ?? before.availability,
          ...(flags.bool('force') === true && { forceDrain: true }),
          ...(moveVolumes !== undefined && { moveVolumes }),
          role: role ?? before.role,
          labels: { ...Object.fromEntries(kept), ...added },
          ...(changesTaints && { taints: changeTaints(flags, before.taints ?? []) }),
        };
        return await api.call('node.update', { ref: id, version: meta.version, spec });
      });
      printLine(cli, args[0] ?? '');
      printWarnings(cli, flags.warnings);
      printWarnings(cli, updated.warnings);
      printWarnings(
        cli,
        managerCountWarnings(nodes.map((node) => (node.id === updated.id ? updated : node))),
      );
      if (availability !== 'drain') return 0;
      const { followDrain } = await import('./drain.ts');
      await followDrain(cli, api, updated, flags.bool('wait') === true);
      return 0;
    });
  });
}

function registerPs(parent: SwarmdCommand, run: Run): void {
  const command = parent
    .sub('ps', 'list the tasks of nodes')
    .argument('[node...]', 'names or ids (default: self)');
  runWithApi(withTaskFlags(withAtFlag(command)), run, async (api, cli, refs) => {
    const nodes = await api.call('node.list', {});
    const lists = [];
    for (const ref of refs.length === 0 ? ['self'] : refs) {
      const node = await inspectNode(api, ref);
      lists.push(await api.call('task.list', { service: null, node: node.id, stack: null }));
    }
    printTasks(cli, lists.flat(), nodes, command.opts());
  });
}

/** The warning about a volume of a removed node, and its remedies, the safest first. */
function leftDataLines(
  { id, description: { hostname } }: NodeView,
  { name, services, required, recovery, backup }: RemovedNode['volumes'][number],
): string[] {
  const volume = `volume ${name}${services.length === 0 ? '' : ` of ${services.join(', ')}`}`;
  const command = `swarmd volume ${recovery} ${name} --node ${id}${backup === undefined ? '' : ` --backup ${backup}`}`;
  const fallback =
    recovery === undefined
      ? []
      : [`  ${fallbackAdvice(recovery === 'failover' ? 'copy' : 'backup', command)}`];
  if (required !== true)
    return [
      `warning: abandoned ${volume}: its data stays on ${hostname}, and tasks no longer wait for it`,
      ...fallback,
    ];
  return [
    `warning: the data of ${volume} stays on ${hostname}, and tasks keep waiting for it`,
    '  to keep all the data, join that machine again',
    ...fallback,
    `  ${abandonAdvice([name], ` --node ${id}`)}`,
  ];
}

function registerRemove(parent: SwarmdCommand, run: Run): void {
  const command = parent
    .sub('rm', 'remove nodes that have left')
    .alias('remove')
    .argument('<node...>', 'names or ids')
    .flag('-f, --force', 'remove a node even if it is not down, or has the last copy of a volume');
  withConnectionFlags(command).run(run, (refs, self) => {
    const { cli } = run;
    const force = self.opts<{ force?: boolean }>().force === true;
    return withApi(self, cli, (api) =>
      watchingManagers(cli, api, (changed) =>
        forEachRef(cli, refs, async (ref) => {
          const node = await inspectNode(api, ref);
          const removed = await api.call('node.remove', { ref: node.id, force });
          changed.set(node.id, 'worker');
          printLine(cli, ref);
          printWarnings(cli, removed?.warnings);
          for (const volume of removed?.volumes ?? [])
            for (const line of leftDataLines(node, volume)) printError(cli, line);
        }),
      ),
    );
  });
}

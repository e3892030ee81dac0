/** `init`, `join`, `daemon`, `leave`, `info` and `join-token`: creating, joining and leaving a cluster. */
import { sleep } from '../../base/clock.ts';
import { SwarmdError } from '../../base/errors.ts';
import type { InfoView } from '../../model/api.ts';
import { managerCountWarnings } from '../../model/status/manager-count.ts';
import { UsageError, fullName, type Run, type SwarmdCommand } from '../command.ts';
import type { ApiConnection, CliEnv } from '../context.ts';
import { CLUSTER_PORT, parseAddress, withClusterFlags, withDaemonFlags } from '../flags/daemon.ts';
import type { StartMode } from '../../membership/options.ts';
import { backupSourceOf, printRecovery, withBackupFlags } from '../daemon/from-backup.ts';
import { runDaemon } from '../daemon/run.ts';
import { configEntriesOf } from '../daemon/data-dir.ts';
import { withApi, withConnectionFlags } from '../connection/host.ts';
import { inheritedFlags } from '../flags/inherited.ts';
import { printError, printInspect, printLine, printWarnings } from '../output/format.ts';
import { registerNamedJoinTokens } from './access/join-token.ts';
import { printUnlockKey } from '../daemon/unlock-key.ts';
import { warnOfForcedCluster } from '../output/fence-warnings.ts';
import { runWithApi } from '../connection/run.ts';

export function registerInit(program: SwarmdCommand, run: Run): void {
  const { cli } = run;
  const command = program.sub('init', 'initialize a cluster with this machine as its first manager');
  withBackupFlags(withClusterFlags(withDaemonFlags(command as SwarmdCommand))).run(
    run,
    async (_args, self) => {
      const isForced = self.opts<{ forceNewCluster?: boolean }>().forceNewCluster === true;
      const source = await backupSourceOf(self, cli);
      const mode: StartMode =
        source === null
          ? { kind: isForced ? 'force-new-cluster' : 'init' }
          : { kind: 'from-backup', source, signal: cli.interrupt };
      if (isForced) rejectClusterSettings(self, mode.kind);
      if (source !== null)
        rejectClusterSettings(self, mode.kind, ['force-new-cluster', 'autolock', 'placement-strategy']);
      return await runDaemon(cli, self, mode, async (api, node) => {
        printLine(
          cli,
          isForced
            ? `Cluster forced: this machine (${node.nodeId}) is now its only manager, with the state it had.\nThe lost managers are listed as workers that are down. Keep them turned off, or they may run the old cluster beside this one.\nNext, run "swarmd status", remove each lost manager with "swarmd node rm NODE", and add two managers with "swarmd node add --manager ssh://USER@HOST".\n`
            : `Cluster ${source === null ? 'initialized' : 'recovered'}: this machine (${node.nodeId}) is its first manager.\n`,
        );
        if (source !== null) await printRecovery(cli, api);
        if (isForced) await warnOfForcedCluster(cli, api);
        if (self.getOptionValueSource('defaultAddrPool') === 'cli') await warnOfPoolOverlap(cli, api);
        await printJoinCommand(cli, api, 'worker', node.advertised);
        printLine(cli, '');
        printLine(cli, `To add a manager, run \`swarmd join-token manager\` and follow the instructions.\n`);
        await printUnlockKey(cli, api);
      });
    },
  );
}

async function warnOfPoolOverlap(cli: CliEnv, api: ApiConnection): Promise<void> {
  const { poolOverlaps } = await import('../../membership/addresses/address-pool.ts');
  const [{ spec }, nodes] = await Promise.all([api.call('cluster.inspect', {}), api.call('node.list', {})]);
  printWarnings(cli, poolOverlaps(spec, nodes));
}

/** Rejects cluster settings together with the flag of a recovery, which would silently ignore them. */
function rejectClusterSettings(command: SwarmdCommand, flag: string, more: readonly string[] = []): void {
  const pool = ['default-addr-pool', 'default-addr-pool-mask-length'];
  for (const name of [...pool, ...more, 'task-history-limit', 'dispatcher-heartbeat', 'cert-expiry']) {
    const option = command.options.find((one) => one.name() === name);
    if (option === undefined || command.getOptionValueSource(option.attributeName()) !== 'cli') continue;
    throw new UsageError(
      `--${name} cannot be used with --${flag}, which keeps the existing settings`,
      fullName(command),
    );
  }
}

export function registerJoin(program: SwarmdCommand, run: Run): void {
  const { cli } = run;
  const command = program
    .sub('join', 'join a cluster; the token determines the role')
    .argument('<host:port>', 'address of a manager')
    .value('--token <token>', 'token from `swarmd join-token`');
  withDaemonFlags(command as SwarmdCommand).run(run, (args, self) => {
    const { token } = self.opts<{ token?: string }>();
    if (token === undefined)
      throw new UsageError('a join token is required; pass it with --token', fullName(self), 1);
    if (self.getOptionValueSource('label') === 'cli') {
      throw new UsageError(
        'a node that joins cannot label itself; run `swarmd node update --label-add` on a manager',
        fullName(self),
      );
    }
    if (configEntriesOf(self, cli).has('label')) {
      printError(
        cli,
        'warning: a node that joins ignores "label" in its configuration file; run `swarmd node update --label-add` on a manager',
      );
    }
    const remote = parseAddress(self, 'join', args[0] ?? '', CLUSTER_PORT);
    return runDaemon(cli, self, { kind: 'join', token, remote }, async (api) => {
      const info = await api.call('info', {});
      printLine(cli, `This node joined the cluster as a ${info.role} (${info.nodeId}).`);
      // The join has succeeded, even if this manager cannot read the state yet.
      if (info.role === 'manager')
        printWarnings(cli, managerCountWarnings(await api.call('node.list', {}).catch(() => [])));
    });
  });
}

export function registerDaemon(program: SwarmdCommand, run: Run): void {
  const { cli } = run;
  const command = program
    .sub('daemon', 'run the daemon: resume the node in the data directory, or wait to init or join')
    .list(
      '--manager-addr <host:port>',
      'where a manager is now, if its address and that of this node have both changed',
    );
  withDaemonFlags(command as SwarmdCommand).run(run, (_args, self) =>
    runDaemon(cli, self, { kind: 'resume' }, async (api, node) => {
      if (node.nodeId !== '') {
        printLine(cli, `Node ${node.nodeId} resumed at ${node.advertised}.`);
        return;
      }
      const { isLocked } = await api.call('info', {});
      if (isLocked === true) {
        printLine(
          cli,
          'The keys of this manager are locked: run `swarmd swarm unlock` and enter the unlock key.\n',
        );
        return;
      }
      printLine(cli, 'This machine is not part of a cluster yet. Create or join one:\n');
      const { dataDir, config } = inheritedFlags(self);
      const where = (dataDir ? ` --data-dir ${dataDir}` : '') + (config ? ` --config ${config}` : '');
      printLine(cli, `    swarmd init${where}`);
      printLine(cli, `    swarmd join${where} --token TOKEN HOST:PORT\n`);
      printLine(cli, `The Docker CLI works too: docker -H unix://${node.socketPath} swarm init\n`);
    }),
  );
}

const POLL_MS = 100;

/** Waits until the daemon has stopped its tasks and exited: the next command may need its data directory and port. */
async function waitUntilStopped(api: ApiConnection, nodeId: string, cli: CliEnv): Promise<void> {
  const signal = cli.interrupt;
  try {
    // A daemon that a supervisor has restarted in the meantime reports no node id.
    while ((await api.call('info', {})).nodeId === nodeId && nodeId !== '') {
      await sleep(cli.clock, POLL_MS, signal);
    }
  } catch (error) {
    if (signal.aborted) throw error;
  }
}

export function registerLeave(program: SwarmdCommand, run: Run): void {
  const command = program
    .sub('leave', 'leave the cluster and stop the daemon')
    .flag('-f, --force', 'leave even as a manager, as the last manager, or while the daemon is stopped');
  runWithApi(command, run, async (api, cli) => {
    const force = command.opts<{ force?: boolean }>().force === true;
    let nodeId: string;
    try {
      ({ nodeId } = await api.call('info', {}));
    } catch (error) {
      if (!force) throw error;
      return await (await import('../daemon/leave-offline.ts')).leaveOffline(command, cli, error);
    }
    await api.call('node.leave', { force });
    await waitUntilStopped(api, nodeId, cli);
    printLine(cli, 'This node left the cluster.');
    return 0;
  });
}

export function registerInfo(program: SwarmdCommand, run: Run): void {
  const command = program
    .sub('info', 'show the status of the daemon and its cluster')
    .value('-f, --format <format>', 'json or a template such as "{{.NodeId}}"');
  runWithApi(command, run, async (api, cli) => {
    const info = await api.call('info', {});
    const { format } = command.opts<{ format?: string }>();
    if (format === undefined) cli.terminal.stdout.write(infoText(info));
    else printInspect(cli, [info], format);
  });
}

function infoText(info: InfoView): string {
  const raft = info.raft;
  const leader = raft?.leaderNodeId === null || raft === undefined ? 'none known' : raft.leaderNodeId;
  const lines: (readonly [string, string])[] = [
    ['Node:', info.nodeId],
    ['Role:', info.isLocked === true ? 'none (its keys are locked)' : info.role],
    ['Cluster:', info.clusterId],
    ['Version:', info.version],
    ['Data dir:', info.dataDir],
    ['Address:', info.advertiseAddress],
    ['DNS:', info.dnsAddress],
    ['API:', info.apiAddress ?? ''],
    ['Metrics:', info.metricsAddress ?? ''],
    ['Dashboard:', dashboardText(info)],
    ['Managers:', info.managers.map((manager) => `${manager.nodeId} at ${manager.address}`).join(', ')],
  ];
  if (raft !== undefined) {
    lines.push(
      ['Leader:', leader],
      [
        'Consensus:',
        `${raft.role}, term ${raft.term}, applied ${raft.appliedIndex} of ${raft.commitIndex}, ${raft.members} members`,
      ],
    );
  }
  if (info.featureLevel !== undefined) {
    const { cluster, supported } = info.featureLevel;
    const ofCluster = cluster === undefined ? '' : `cluster at level ${cluster}, `;
    lines.push(['Features:', `${ofCluster}this swarmd supports level ${supported}`]);
  }
  const { connections, violations, frames } = info.refused;
  if (connections + violations + frames > 0)
    lines.push([
      'Refused:',
      `${connections} connections, ${violations} for protocol violations, ${frames} frames`,
    ]);
  for (const { name, reason } of info.unstartedTasks ?? [])
    lines.push(['Not started:', `${name}: ${reason}`]);
  return lines.map(([label, value]) => `${label.padEnd(13)} ${value === '' ? '-' : value}\n`).join('');
}

export function registerJoinToken(program: SwarmdCommand, run: Run): void {
  const { cli } = run;
  const command = program
    .sub('join-token', 'show the command that adds a worker or manager')
    .argument('<worker|manager>', 'role of the new node')
    .flag('--rotate', 'replace the token; the old one stops working')
    .flag('-q, --quiet', 'print only the token');
  registerNamedJoinTokens(command as SwarmdCommand, run);
  withConnectionFlags(command as SwarmdCommand).run(run, (args, self) => {
    const [role] = args;
    if (role !== 'worker' && role !== 'manager') {
      throw new UsageError(`invalid role "${role ?? ''}": must be worker or manager`, fullName(self), 1);
    }
    const { rotate, quiet } = self.opts<{ rotate?: boolean; quiet?: boolean }>();
    return withApi(self, cli, async (api) => {
      const tokens = await api.call('cluster.tokens', { rotate: rotate === true ? role : null });
      if (quiet === true) {
        printLine(cli, tokens[role]);
        return 0;
      }
      if (rotate === true) printLine(cli, `The ${role} token was rotated; the old one no longer works.\n`);
      const info = await api.call('info', {});
      await printJoinCommand(cli, api, role, info.advertiseAddress);
      return 0;
    });
  });
}

async function printJoinCommand(
  cli: CliEnv,
  api: ApiConnection,
  role: 'worker' | 'manager',
  address: string,
): Promise<void> {
  const tokens = await tokensOf(api);
  printLine(cli, `To add a ${role} to this cluster, run on the other machine:\n`);
  printLine(cli, `    swarmd join --token ${tokens[role]} ${address}`);
}

/** Reads the join tokens, which requires a leader. */
async function tokensOf(api: ApiConnection): Promise<{ worker: string; manager: string }> {
  try {
    return await api.call('cluster.tokens', { rotate: null });
  } catch (error) {
    if (!(error instanceof SwarmdError) || error.code !== 'NO_LEADER') throw error;
    throw new SwarmdError('NO_LEADER', `cannot read the join tokens yet: ${error.message}`, {
      cause: error,
    });
  }
}

function dashboardText({ dashboard }: InfoView): string {
  if (dashboard === undefined) return '';
  const { address, url, isServed, problem } = dashboard;
  const where = isServed ? url : `not served on ${address}`;
  return problem === '' ? where : `${where} (${problem})`;
}

/** Applies kernel operations by running `ip`, `bridge` and `sysctl`. Consecutive batch operations share a process. */
import type { CommandResult, CommandRunner } from '../commands.ts';
import type { KernelExecutor, OperationFailure } from '../executor.ts';
import {
  type BatchOperation,
  isBatchOperation,
  type KernelEntry,
  type KernelOperation,
  type SetupOperation,
} from '../../plan/operations.ts';
import { ROUTE_PROTOCOL, tableName } from '../../plan/routes.ts';
import { FLOOD_MAC } from '../../plan/types.ts';

/** One run of a tool. */
export interface ToolCommand {
  readonly argv: readonly string[];
  /** Lines for standard input; empty unless the command is a batch. */
  readonly lines: readonly string[];
}

const BATCH_ARGV = {
  ip: ['ip', '-4', '-force', '-batch', '-'],
  ip6: ['ip', '-6', '-force', '-batch', '-'],
  bridge: ['bridge', '-force', '-batch', '-'],
} as const;

/** The tools report errors only as text, in the C locale. */
const FAILURE_CODES = [
  [/File exists/, 'EEXIST'],
  [/No such file/, 'ENOENT'],
  [/No such process/, 'ESRCH'],
  [/No such device|Cannot find device/, 'ENODEV'],
] as const;

/** The tools are not kept running: they cache interface indexes, which change when a device is recreated. */
export function iprouteExecutor(commands: CommandRunner): KernelExecutor {
  return {
    async execute(operations, signal) {
      const failures: OperationFailure[][] = [];
      for (const command of toolCommands(operations)) {
        const input = command.lines.length === 0 ? {} : { input: `${command.lines.join('\n')}\n` };
        failures.push(parseFailures(command, await commands(command.argv, { signal, ...input })));
      }
      return failures.flat();
    },
  };
}

function parseFailures(
  { argv, lines }: ToolCommand,
  { exitCode, stderr }: CommandResult,
): OperationFailure[] {
  if (exitCode === 0) return [];
  // A batch prints one error per failed line, each followed by "Command failed -:LINE".
  const errors = stderr.split('\n').filter((line) => line !== '' && !line.startsWith('Command failed'));
  return (lines.length > 0 && errors.length > 0 ? errors : [stderr]).map((error) => ({
    code: FAILURE_CODES.find(([pattern]) => pattern.test(error))?.[1] ?? 'OTHER',
    message: `"${argv.join(' ')}" failed: ${error}`,
  }));
}

/** The commands that perform `operations`, in order. */
export function toolCommands(operations: readonly KernelOperation[]): ToolCommand[] {
  const commands: { argv: readonly string[]; lines: string[] }[] = [];
  for (const operation of operations) {
    if (!isBatchOperation(operation)) {
      commands.push({ argv: setupArgv(operation), lines: [] });
      continue;
    }
    const [argv, last] = [BATCH_ARGV[batchTool(operation)], commands.at(-1)];
    if (last?.argv === argv) last.lines.push(batchLine(operation));
    else commands.push({ argv, lines: [batchLine(operation)] });
  }
  return commands;
}

function batchTool(operation: BatchOperation): keyof typeof BATCH_ARGV {
  if (operation.kind === 'set-master') return 'ip';
  return operation.kind === 'enable-hairpin' || operation.entry.kind === 'fdb'
    ? 'bridge'
    : operation.entry.family;
}

/** The line for `ip -batch` or `bridge -batch`. */
export function batchLine(operation: BatchOperation): string {
  switch (operation.kind) {
    case 'add-entry':
    case 'delete-entry':
      return entryLine(operation.entry, operation.kind === 'add-entry');
    case 'enable-hairpin':
      return `link set dev ${operation.device} hairpin on`;
    case 'set-master':
      return `link set dev ${operation.device} master ${operation.bridge}`;
  }
}

function entryLine(entry: KernelEntry, isAdd: boolean): string {
  const verb = isAdd ? 'replace' : 'del';
  switch (entry.kind) {
    case 'local-route':
      return `route ${verb} local ${entry.address}/32 dev lo proto ${ROUTE_PROTOCOL} table local`;
    case 'route': {
      // Without onlink the kernel rejects a gateway whose address belonged to a task whose route is not yet deleted.
      const onlink = entry.family === 'ip6' ? ' onlink' : '';
      const path = `${entry.destination} via ${entry.gateway} dev ${entry.device}`;
      return `route ${verb} ${path} proto ${ROUTE_PROTOCOL} table ${tableName(entry.table)}${onlink}`;
    }
    case 'rule': {
      const input = entry.inputDevice === null ? '' : `iif ${entry.inputDevice} `;
      const mask = entry.mask === null ? '' : `/0x${entry.mask.toString(16)}`;
      const selector = `${input}fwmark 0x${entry.mark.toString(16)}${mask} lookup ${tableName(entry.table)}`;
      return `rule ${isAdd ? 'add' : 'del'} ${selector} prio ${entry.priority} protocol ${ROUTE_PROTOCOL}`;
    }
    case 'neighbour':
      return isAdd
        ? `neigh replace ${entry.address} lladdr ${entry.mac} dev ${entry.device} nud permanent`
        : `neigh del ${entry.address} dev ${entry.device}`;
    case 'proxy-neighbour':
      return `neigh ${verb} proxy ${entry.address} dev ${entry.device}`;
    case 'fdb': {
      const target = `${entry.mac} dev ${entry.device} dst ${entry.peer} self`;
      if (!isAdd) return `fdb del ${target}`;
      return entry.mac === FLOOD_MAC ? `fdb append ${target} permanent` : `fdb replace ${target} static`;
    }
  }
}

function setupArgv(operation: SetupOperation): string[] {
  switch (operation.kind) {
    case 'add-bridge':
      return ['ip', 'link', 'add', operation.device, 'type', 'bridge'];
    case 'add-vxlan': {
      const { device, mtu, vni, local, port } = operation;
      const vxlan = options({ id: vni, local, dstport: port });
      return ['ip', 'link', 'add', device, 'mtu', String(mtu), 'type', 'vxlan', ...vxlan, 'learning'];
    }
    case 'set-link': {
      const { device, mtu, alias, mac, master, up } = operation;
      const settings = options({ dev: device, mtu, alias, address: mac, master });
      return ['ip', 'link', 'set', ...settings, ...(up === true ? ['up'] : [])];
    }
    case 'enable-learning':
      return ['ip', 'link', 'set', 'dev', operation.device, 'type', 'vxlan', 'learning'];
    case 'delete-link':
      return ['ip', 'link', 'del', 'dev', operation.device];
    case 'set-address': {
      const change = ['addr', 'replace', operation.cidr, 'dev', operation.device];
      return operation.family === 'ip' ? ['ip', ...change] : ['ip', '-6', ...change, 'nodad'];
    }
    case 'set-sysctl':
      return ['sysctl', '-qw', `${operation.key}=${operation.value}`];
  }
}

function options(values: Readonly<Record<string, string | number | undefined>>): string[] {
  return Object.entries(values).flatMap(([name, value]) =>
    value === undefined ? [] : [name, String(value)],
  );
}

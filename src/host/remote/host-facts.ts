/** What `node add` and `node upgrade` learn about a host before they change it. */
import { parseVersionOutput } from '../install/version.ts';
import type { RootShell } from './root-shell.ts';
import { daemonScript, machineScript } from './scripts.ts';
import { printable } from './text.ts';

export interface MachineFacts {
  /** `uname -s` and `uname -m`. */
  readonly system: string;
  readonly machine: string;
  readonly isMusl: boolean;
  readonly hasSystemd: boolean;
  /** Whether swarmd is installed from the .deb. */
  readonly isPackaged: boolean;
  readonly installedVersion: string | null;
  /** Commands that the installation needs and the host lacks. */
  readonly missingCommands: readonly string[];
  /** Free space where the executable goes; null if unknown. */
  readonly freeBytes: number | null;
  /** Content of the configuration file; empty if there is none. */
  readonly config: string;
}

export interface DaemonFacts {
  readonly dataDir: string;
  /** `other`: in the foreground, or under a supervisor that is not swarmd's unit. */
  readonly runs: 'no' | 'service' | 'detached' | 'other';
  /** Whether the data directory belongs to a user other than root. */
  readonly isRootless: boolean;
  /** Null if the directory belongs to no cluster. The ids are empty if its identity cannot be read. */
  readonly member: { readonly nodeId: string; readonly clusterId: string } | null;
}

export async function inspectMachine(shell: RootShell, signal: AbortSignal): Promise<MachineFacts> {
  const output = await shell.run(machineScript, { signal });
  const value = (key: string): string => printable(valuesOf(output, key)[0] ?? '');
  return {
    system: value('system'),
    machine: value('machine'),
    isMusl: value('musl') === 'yes',
    hasSystemd: value('systemd') === 'yes',
    isPackaged: value('packaged') === 'yes',
    installedVersion: parseVersionOutput(value('version')),
    missingCommands: valuesOf(output, 'missing').map(printable),
    freeBytes: /^\d+$/.test(value('free')) ? Number(value('free')) * 1024 : null,
    config: valuesOf(output, 'config')
      .map((line) => `${line}\n`)
      .join(''),
  };
}

export async function inspectDaemon(
  shell: RootShell,
  dataDir: string,
  signal: AbortSignal,
): Promise<DaemonFacts> {
  const output = await shell.run(daemonScript(dataDir), { signal });
  const [runs] = valuesOf(output, 'runs');
  const [identity] = valuesOf(output, 'identity');
  const [owner = '0'] = valuesOf(output, 'owner');
  return {
    dataDir,
    runs: runs === 'service' || runs === 'detached' || runs === 'other' ? runs : 'no',
    isRootless: owner !== '0',
    member:
      identity === undefined
        ? null
        : { nodeId: idIn(identity, 'nodeId'), clusterId: idIn(identity, 'clusterId') },
  };
}

function valuesOf(output: string, key: string): string[] {
  return output
    .split('\n')
    .flatMap((line) => (line.startsWith(`${key}=`) ? [line.slice(key.length + 1)] : []));
}

function idIn(identity: string, field: string): string {
  return new RegExp(`"${field}":\\s*"(\\w+)"`).exec(identity)?.[1] ?? '';
}

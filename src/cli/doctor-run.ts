/** Runs `swarmd doctor` and prints its report. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { counted } from '../base/counted.ts';
import { escapeValue } from '../base/control-characters.ts';
import { listed } from '../host/doctor/core/checks.ts';
import type { Finding } from '../host/doctor/core/findings.ts';
import { diagnose, type LocalHost, type Report } from '../host/doctor/diagnose.ts';
import { DEFAULT_DATA_DIR } from '../host/install/paths.ts';
import type { CheckStatus } from '../model/doctor.ts';
import type { SwarmdCommand } from './command.ts';
import type { CliEnv } from './context.ts';
import { daemonSettingsOf, engineHostFrom } from './flags/daemon.ts';
import { dataDirOf, localSocketOf } from './daemon/data-dir.ts';
import { hostOf, withApi } from './connection/host.ts';
import { printLine, printRaw, styled } from './output/format.ts';
import { readSavedOptions } from './daemon/saved-options.ts';

/** From best to worst. */
const STATUSES: readonly CheckStatus[] = ['ok', 'skipped', 'warning', 'fault'];
const STYLES = { ok: 'green', skipped: 'bold', warning: 'yellow', fault: 'red' } as const;
const STATUS_WIDTH = 9;

/** Returns the exit code. */
export async function runDoctor(
  cli: CliEnv,
  command: SwarmdCommand,
  nodes: readonly string[],
): Promise<number> {
  const local = localHostOf(command, cli);
  const report = await withApi(command, cli, (api) => diagnose(api, local, nodes, cli.interrupt));
  cli.interrupt.throwIfAborted();
  const { host, findings } = report;
  const has = (level: CheckStatus): boolean => findings.some(({ status }) => status === level);
  if (command.opts()['format'] === 'json') {
    const status = has('fault') ? 'fault' : has('warning') ? 'warning' : 'ok';
    printLine(cli, JSON.stringify({ status, host, findings }));
  } else printReport(cli, { host: escapeValue(host), findings: findings.map(sanitized) });
  return has('fault') ? 1 : 0;
}

/** Null unless the command talks to the daemon of this machine's data directory. */
function localHostOf(command: SwarmdCommand, cli: CliEnv): LocalHost | null {
  const host = hostOf(command, cli);
  if (!host.startsWith('unix://')) return null;
  const socket = localSocketOf(command, cli);
  if (host !== `unix://${socket}`) return null;
  const dataDir = dataDirOf(command, cli);
  return {
    isMember: existsSync(join(dataDir, 'identity.json')),
    hasDaemonOfRoot: !cli.isRoot && existsSync(DEFAULT_DATA_DIR),
    examine: async () => {
      const { examineHost } = await import('../host/doctor/observe-host.ts');
      const configured = daemonSettingsOf(command, cli).flags.text('engine-host');
      const engineHost = engineHostFrom(
        undefined,
        cli,
        configured ?? readSavedOptions(dataDir).engineHost,
        socket,
      );
      return await examineHost({ dataDir, engineHost }, cli.interrupt);
    },
  };
}

function sanitized({ id, status, nodes, peers, message, remedy }: Finding): Finding {
  return {
    id: escapeValue(id),
    status,
    nodes: nodes.map(escapeValue),
    peers: peers.map(escapeValue),
    message: escapeValue(message),
    remedy: remedy.split('\n').map(escapeValue).join('\n'),
  };
}

/** The worst findings come last, next to the prompt. Of other hosts only the problems are shown. */
function printReport(cli: CliEnv, { host, findings }: Report): void {
  const shown = findings
    .filter(({ status, nodes }) => status !== 'ok' || nodes.length === 0 || nodes.includes(host))
    .toSorted((a, b) => STATUSES.indexOf(a.status) - STATUSES.indexOf(b.status));
  const idWidth = Math.max(...shown.map(({ id }) => id.length)) + 2;
  for (const { id, status, nodes, message, remedy } of shown) {
    const subject = nodes.length === 0 ? '' : `${listed(nodes)}: `;
    printRaw(
      cli,
      `${styled(cli, STYLES[status], status.padEnd(STATUS_WIDTH))}${id.padEnd(idWidth)}${subject}${message}\n`,
    );
    for (const line of remedy === '' ? [] : remedy.split('\n'))
      printLine(cli, `${' '.repeat(STATUS_WIDTH + 2)}${line}`);
  }
  const count = (level: CheckStatus): number => findings.filter(({ status }) => status === level).length;
  printLine(
    cli,
    `\n${counted(count('fault'), 'fault')}, ${counted(count('warning'), 'warning')}, ${count('skipped')} skipped`,
  );
  printLine(cli, 'These checks do not cover your services. To check them, run "swarmd status".');
}

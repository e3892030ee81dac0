/** Queries and controls swarmd's unit through `systemctl`. */
import { existsSync } from 'node:fs';
import { stripVTControlCharacters } from 'node:util';
import { runCommand } from './host.ts';
import { UNIT_NAME } from './paths.ts';

/** The first version with RestartKillSignal=, without which every upgrade would move tasks. */
export const OLDEST_SYSTEMD = 244;
const LOG_LINES_SHOWN = 15;

export interface UnitState {
  readonly isLoaded: boolean;
  readonly isMasked: boolean;
  readonly isEnabled: boolean;
  /** Running, starting or waiting to be restarted. */
  readonly isActive: boolean;
  /** Process id of the daemon; 0 if it does not run. */
  readonly mainPid: number;
}

/** Whether systemd is this host's init system, tested as sd_booted(3) does. */
export function hasSystemd(): boolean {
  return existsSync('/run/systemd/system');
}

export async function systemdVersion(): Promise<number> {
  return Number(/^systemd (\d+)/.exec(await runCommand(['systemctl', '--version']))?.[1]);
}

export async function unitState(): Promise<UnitState> {
  const properties = '--property=LoadState,UnitFileState,ActiveState,MainPID';
  const output = await runCommand(['systemctl', 'show', properties, UNIT_NAME]);
  const value = (name: string): string => new RegExp(`^${name}=(.*)$`, 'm').exec(output)?.[1] ?? '';
  return {
    isLoaded: value('LoadState') === 'loaded',
    isMasked: value('LoadState') === 'masked',
    isEnabled: value('UnitFileState') === 'enabled',
    isActive: ['active', 'activating'].includes(value('ActiveState')),
    mainPid: Number(value('MainPID')),
  };
}

export async function reloadUnits(): Promise<void> {
  await runCommand(['systemctl', 'daemon-reload']);
}

/** `start` and `restart` return once the daemon responds, because the unit's ExecStartPost waits for that. */
export async function controlUnit(
  verb: 'start' | 'restart' | 'stop' | 'reenable' | 'disable' | 'reset-failed',
  signal?: AbortSignal,
): Promise<void> {
  await runCommand(['systemctl', verb, UNIT_NAME], signal);
}

/** The last lines of the unit's journal; '' if it cannot be read. */
export async function recentLog(): Promise<string> {
  const lines = `--lines=${LOG_LINES_SHOWN}`;
  const log = runCommand(['journalctl', `--unit=${UNIT_NAME}`, lines, '--output=cat', '--quiet']);
  return stripVTControlCharacters(await log.catch(() => '')).trim();
}

/**
 * The command line of the system's `ssh`.
 *
 * Invariant: no option here concerns authentication methods or host keys; those stay as the user configured them.
 */
import { invalidArgument } from '../../base/errors.ts';
import type { Launcher } from './session.ts';
import type { SshAddress } from './ssh-address.ts';

/** Time for ssh to connect and exchange keys unless SWARMD_SSH_TIMEOUT sets another; the login gets as much again. */
export const SSH_CONNECT_MS = 15_000;
/** Additional time for a person to answer ssh's prompts: sshd's default LoginGraceTime. */
export const SSH_PROMPT_MS = 120_000;

export interface SshSettings {
  readonly connectMs: number;
  /** `terminal`: a person can answer prompts. `forbidden`: ssh fails instead of prompting. */
  readonly prompts: 'terminal' | 'unattended' | 'forbidden';
}

/** The settings that the environment gives. Throws INVALID_ARGUMENT for an invalid SWARMD_SSH_TIMEOUT. */
export function sshSettingsOf(
  env: Readonly<Record<string, string | undefined>>,
  hasTerminal: boolean,
): SshSettings {
  const prompts = hasTerminal ? 'terminal' : 'unattended';
  const text = env['SWARMD_SSH_TIMEOUT'] ?? '';
  if (text === '') return { connectMs: SSH_CONNECT_MS, prompts };
  if (/^[1-9]\d{0,3}s?$/.test(text)) return { connectMs: Number.parseInt(text, 10) * 1000, prompts };
  throw invalidArgument(`invalid SWARMD_SSH_TIMEOUT "${text}": expected seconds, from 1 to 9999`);
}

/** Starts shells at `address`. `extraOptions` are further `Keyword=value` options of ssh. */
export function sshLauncher(
  { url, user, host, port }: SshAddress,
  { connectMs, prompts }: SshSettings,
  extraOptions: readonly string[] = [],
): Launcher {
  const options = [
    `ConnectTimeout=${connectMs / 1000}`,
    // A host that goes silent ends the connection after three missed keepalives.
    `ServerAliveInterval=${connectMs / 1000}`,
    'ServerAliveCountMax=3',
    // What the user configured for interactive logins would collide with this command or with those logins.
    'RemoteCommand=none',
    'ClearAllForwardings=yes',
    'PermitLocalCommand=no',
    ...(prompts === 'forbidden' ? ['BatchMode=yes'] : []),
    ...extraOptions,
  ];
  const args = [
    ...options.flatMap((option) => ['-o', option]),
    ...(user === null ? [] : ['-l', user]),
    ...(port === null ? [] : ['-p', String(port)]),
  ];
  return {
    name: url,
    // No terminal, no agent forwarding, no X11.
    argv: ['ssh', '-T', '-a', '-x', ...args, '--', host, 'sh'],
    startMs: 2 * connectMs + (prompts === 'terminal' ? SSH_PROMPT_MS : 0),
  };
}

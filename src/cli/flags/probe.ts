/**
 * Parses `--startup-probe`, `--readiness-probe` and `--liveness-probe`, and the hooks `--post-start` and `--pre-stop`.
 *
 * Options precede the action, so that a command may contain commas: `interval=5s,http:8080/health`, `tcp:5432`,
 * `timeout=3s,exec:pg_isready -U app`. `off` removes a probe.
 */
import { hookKinds } from '../../model/pod.ts';
import type { HookAction, Hooks, Probe, ProbeAction, Probes } from '../../model/spec.ts';
import { parseDurationMs } from '../../model/quantities.ts';
import { splitShellWords } from '../../stacks/compose/service/shell-words.ts';
import { UsageError } from '../command.ts';
import { type FlagReader, unwrap } from './values.ts';

const durations: Readonly<Record<string, 'initialDelayMs' | 'intervalMs' | 'timeoutMs'>> = {
  delay: 'initialDelayMs',
  interval: 'intervalMs',
  timeout: 'timeoutMs',
};
const counts: Readonly<Record<string, 'failureThreshold' | 'successThreshold'>> = {
  failures: 'failureThreshold',
  successes: 'successThreshold',
};

/** Applies the probe flags to `before`; undefined if no probe remains. */
export function probesOf(flags: FlagReader, before: Probes | undefined): Probes | undefined {
  const probes: { startup?: Probe; readiness?: Probe; liveness?: Probe } = { ...before };
  for (const kind of ['startup', 'readiness', 'liveness'] as const) {
    const flag = `${kind}-probe`;
    const value = flags.text(flag);
    if (value === undefined) continue;
    if (value === 'off') delete probes[kind];
    else probes[kind] = parseProbe(flag, value);
  }
  return Object.keys(probes).length === 0 ? undefined : probes;
}

/** Applies the hook flags to `before`; undefined if no hook remains. */
export function hooksOf(flags: FlagReader, before: Hooks | undefined): Hooks | undefined {
  const hooks: Partial<Record<keyof Hooks, HookAction>> = { ...before };
  for (const kind of hookKinds) {
    const flag = kind.replace(/[A-Z]/, '-$&').toLowerCase();
    const value = flags.text(flag);
    if (value === 'off') delete hooks[kind];
    else if (value !== undefined) hooks[kind] = parseHook(flag, value);
  }
  return Object.keys(hooks).length === 0 ? undefined : hooks;
}

function parseHook(flag: string, value: string): HookAction {
  if (value.startsWith('sleep:'))
    return { kind: 'sleep', durationMs: unwrap(flag, parseDurationMs(value.slice('sleep:'.length))) };
  if (/^(?:(?:header|status)=[^,]*,)*(?:https?:\d|tcp:\d|exec:)/.test(value)) {
    const { action } = parseProbe(flag, value);
    if (action.kind !== 'grpc') return action;
  }
  throw new UsageError(
    `--${flag}: invalid hook "${value}": must be one of exec:COMMAND, http:8080/path, tcp:5432, sleep:5s, off`,
  );
}

/** Parses one probe. Throws a UsageError that names the flag. */
export function parseProbe(flag: string, value: string): Probe {
  const options: Partial<Record<Exclude<keyof Probe, 'action'>, number>> = {};
  const http: { headers?: Record<string, string>; statusMin?: number; statusMax?: number } = {};
  let rest = value;
  for (;;) {
    const option = /^([a-z]+)=([^,]*),/.exec(rest);
    if (option === null) break;
    const [whole, name = '', setting = ''] = option;
    rest = rest.slice(whole.length);
    const duration = durations[name];
    const count = counts[name];
    if (duration !== undefined) options[duration] = unwrap(flag, parseDurationMs(setting));
    else if (count !== undefined && /^[1-9]\d{0,4}$/.test(setting)) options[count] = Number(setting);
    else if (!readHttpOption(http, name, setting)) {
      throw new UsageError(
        `--${flag}: invalid option "${name}=${setting}": must be one of delay, interval, timeout (5s), failures, successes (3), status (200-299), header (Name:value)`,
      );
    }
  }
  return { action: parseAction(flag, rest, http), ...options };
}

function readHttpOption(
  http: { headers?: Record<string, string>; statusMin?: number; statusMax?: number },
  name: string,
  setting: string,
): boolean {
  const status = name === 'status' ? /^(\d{3})(?:-(\d{3}))?$/.exec(setting) : null;
  const header = name === 'header' ? /^([^:]+):\s*(.*)$/.exec(setting) : null;
  if (status !== null) {
    http.statusMin = Number(status[1]);
    http.statusMax = Number(status[2] ?? status[1]);
  } else if (header !== null) http.headers = { ...http.headers, [header[1] as string]: header[2] as string };
  return status !== null || header !== null;
}

function parseAction(flag: string, value: string, http: object): ProbeAction {
  const web = /^(https?):(\d{1,5})(\/.*)?$/.exec(value);
  if (web !== null) {
    const path = web[3] === undefined ? {} : { path: web[3] };
    const scheme = web[1] === 'https' ? ({ scheme: 'https' } as const) : {};
    return { kind: 'http', port: Number(web[2]), ...path, ...scheme, ...http };
  }
  const isPlain = Object.keys(http).length === 0;
  const port = /^tcp:(\d{1,5})$/.exec(value);
  if (port !== null && isPlain) return { kind: 'tcp', port: Number(port[1]) };
  const grpc = /^grpc:(\d{1,5})(?:\/(.+))?$/.exec(value);
  if (grpc !== null && isPlain)
    return { kind: 'grpc', port: Number(grpc[1]), ...(grpc[2] === undefined ? {} : { service: grpc[2] }) };
  if (value.startsWith('exec:') && isPlain) {
    return { kind: 'exec', command: unwrap(flag, splitShellWords(value.slice('exec:'.length))) };
  }
  throw new UsageError(
    `--${flag}: invalid probe "${value}": must be one of http:8080/path, tcp:5432, grpc:9090, exec:COMMAND, off`,
  );
}

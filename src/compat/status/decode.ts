/**
 * Recovers the code of a status that has only its sentence: one that a release before 0.5.0 has stored, reported or
 * sent. Only the readers in model/status/ call this, and only if the status has no code.
 */
import {
  type AwaitedData,
  type EvictionCode,
  FILTER_NAMES,
  type NodeWarningCode,
  type PlainWait,
  STOP_CODES,
  type StopCode,
  type TaskError,
  type TaskMessage,
  type TaskWarning,
  type Unschedulable,
  type UpdateMessage,
  type UpdateOutcome,
} from '../../model/status/codes.ts';
import {
  ENGINE_LOST,
  errorText,
  filterPhrases,
  messageText,
  NEW_CONTAINER,
  OUT_OF_MEMORY,
  RESTARTING_MESSAGE,
  RESTORED,
  STOP_HOOK_FAILED,
  STOP_REASONS,
  updateText,
  updateWaitText,
  WAIT_TEXTS,
} from '../../model/status/texts.ts';
import { isTaskState } from '../../model/task-state.ts';

const OTHER = { code: 'Other' } as const;

/** The errors that their first words tell. */
const LEADS = (
  [
    'NodeChanged',
    'DeadlineExceeded',
    'AwaitsSubnet',
    'ImageChangeFailed',
    'ExitUnconfirmed',
    'Unhealthy',
    'StartHookRuns',
  ] as const
).map((code) => ({ lead: errorText({ code }).trimEnd(), error: { code } }));

const AWAITS_SERVER = errorText({ code: 'AwaitsServer' });

function stopIn(reason: string): StopCode | undefined {
  return STOP_CODES.find((stop) => STOP_REASONS[stop] === reason);
}

function hookExitIn(text: string): { readonly exitCode?: number } {
  const code = /: exit code (\d+)/.exec(text)?.[1];
  return code === undefined ? {} : { exitCode: Number(code) };
}

/** @param text is not empty. */
export function decodeError(text: string): TaskError {
  if (text.startsWith('no suitable node')) return decodeUnschedulable(text);
  const exit = /^task(?:: non-zero exit \((-?\d+)\))?(?:: (.*))?$/s.exec(text);
  if (exit !== null) return decodeExit(Number(exit[1] ?? 0), exit[2] ?? '');
  const known = LEADS.find(({ lead }) => text.startsWith(lead));
  if (known !== undefined) return known.error;
  // A pod puts the name of its sidecar first.
  if (text.includes(AWAITS_SERVER)) return { code: 'AwaitsServer' };
  const stopped = STOP_CODES.find((stop) => text === errorText({ code: 'StoppedBySwarmd', stop }));
  if (stopped !== undefined) return { code: 'StoppedBySwarmd', stop: stopped };
  const stop = stopIn(text);
  if (stop !== undefined) return { code: 'StartRefused', stop };
  if (text.startsWith(errorText({ code: 'StartHookFailed' })))
    return { code: 'StartHookFailed', ...hookExitIn(text) };
  const [, count, seconds = 0] = /^restart (\d+)(?: in ([\d.]+) s)? after /.exec(text) ?? [];
  if (count !== undefined)
    return { code: 'Restart', count: Number(count), delayMs: Math.round(Number(seconds) * 1_000) };
  const [, service, state] = /^dependency (\S+) (failed|is failing): /.exec(text) ?? [];
  if (service !== undefined)
    return { code: state === 'failed' ? 'DependencyFailed' : 'DependencyFailing', service };
  const kind = /^(secret|config) .* has not come from the managers yet$/s.exec(text)?.[1];
  if (kind === 'secret' || kind === 'config') return { code: 'AwaitsFile', kind };
  return /(?:^|: )(?:the registry of |pull )?image \S+ |invalid image name /.test(text)
    ? { code: 'ImageUnavailable' }
    : OTHER;
}

function decodeExit(exitCode: number, reason: string): TaskError {
  const stop = stopIn(reason);
  const member = /^(?:init container|sidecar) ([^\s:]+) /.exec(reason)?.[1];
  return {
    code: 'Exited',
    exitCode,
    ...(reason.includes(OUT_OF_MEMORY) && { isOutOfMemory: true }),
    ...(stop && { stop }),
    ...(member !== undefined && { member }),
  };
}

/** Thousands of pending tasks have the same sentence. */
let last: { readonly text: string; readonly error: Unschedulable } | undefined;

function decodeUnschedulable(text: string): Unschedulable {
  if (last?.text !== text) last = { text, error: unschedulableIn(text) };
  return last.error;
}

function unschedulableIn(text: string): Unschedulable {
  const awaited = awaitedIn(text);
  const counts = text.matchAll(/\b(\d+) nodes?\b| at once, room for (\d+)/g);
  return {
    code: 'Unschedulable',
    filters: FILTER_NAMES.filter((name) => text.includes(filterPhrases[name])),
    counts: Array.from(counts, ([, nodes, room]) => Number(nodes ?? room)),
    ...(awaited && { awaited }),
    ...(hasVolumeRemedy(text) && { remedy: plainReason(text) }),
  };
}

/** Whether a text has a remedy for data. It looks for the command, which stays when the advice is reworded. */
function hasVolumeRemedy(text: string): boolean {
  return text.includes('swarmd volume ');
}

/**
 * A task's error for a person. If it waits for its data and has remedies, the scheduler's count of the nodes
 * that lack the data adds nothing, and is omitted.
 */
export function plainReason(error: string): string {
  if (!hasVolumeRemedy(error)) return error;
  const clauses = /^no suitable node \((.*)\)$/.exec(error)?.[1]?.split('; ');
  const isCount = (clause: string): boolean =>
    clause.startsWith(filterPhrases.volumes) || (/^\d/.test(clause) && clause.includes(filterPhrases.ready));
  return clauses?.filter((clause) => !isCount(clause)).join('; ') ?? error;
}

function awaitedIn(text: string): AwaitedData | undefined {
  const wait = /waiting( up to \d+ minutes)? for node ([^,]+), which has volume ((?:[^\s,;)]+, )*[^\s,;)]+)/;
  const [, limit, hosts, volumes = ''] = wait.exec(text) ?? [];
  if (hosts === undefined) return undefined;
  const names = { hostnames: hosts.split(' or '), volumes: volumes.split(', ') };
  return { nodeIds: [], ...names, ...(limit !== undefined && { isTimed: true }) };
}

export function decodeEviction(text: string): EvictionCode {
  return text === errorText({ code: 'DeadlineExceeded' }) ? 'DeadlineExceeded' : 'NodeChanged';
}

const WAITS = (Object.keys(WAIT_TEXTS) as PlainWait[]).map((code) => ({
  lead: WAIT_TEXTS[code].replace(/(?::| on) $/, ''),
  message: { code },
}));
const NODE_REMOVED = messageText({ code: 'NodeRemoved' });

/** Thousands of new tasks have the same message, and the leader asks several times for each. */
let lastMessage: { readonly text: string; readonly message: TaskMessage } | undefined;

/** Most messages are not sentences, and have no code in any version. */
export function decodeMessage(text: string): TaskMessage {
  if (lastMessage?.text !== text) {
    const plain = plainMessageIn(text);
    const message = text.includes('warning: ') ? { ...plain, warnings: decodeWarnings(text) } : plain;
    lastMessage = { text, message };
  }
  return lastMessage.message;
}

function plainMessageIn(text: string): TaskMessage {
  if (text.startsWith('waiting ') || text.startsWith('not placed')) return waitIn(text);
  if (text.startsWith(NODE_REMOVED)) return { code: 'NodeRemoved' };
  const end = text.indexOf(': ');
  const state = end < 0 ? '' : text.slice(0, end);
  return end >= 0 && isTaskState(state) ? { code: 'Progress', state } : OTHER;
}

function waitIn(text: string): TaskMessage {
  const known = WAITS.find(({ lead }) => text.startsWith(lead));
  if (known !== undefined) return known.message;
  const ports = /^waiting for it to listen on port ?([\d, ]*)/.exec(text)?.[1];
  if (ports !== undefined) return { code: 'AwaitsPort', ports: (ports.match(/\d+/g) ?? []).map(Number) };
  if (!text.startsWith('waiting for dependenc')) return OTHER;
  const service = /^waiting for dependency (\S+)/.exec(text)?.[1];
  return { code: 'AwaitsDependency', ...(service !== undefined && { service }) };
}

/** The warnings in a message, or in the note that a container's label keeps. */
export function decodeWarnings(text: string): TaskWarning[] {
  const found = text.matchAll(/(?:^|\(|; )warning: (.*?)(?=\)|; warning: |$)/g);
  return Array.from(found, ([, one = '']): TaskWarning => {
    if (one.startsWith(STOP_HOOK_FAILED)) return { code: 'StopHookFailed', text: one, ...hookExitIn(one) };
    return { code: one.includes(NEW_CONTAINER) ? 'NewContainer' : 'Other', text: one };
  });
}

export function decodeUpdate(text: string): UpdateMessage {
  const [plain = '', wait] = text.split(updateWaitText(''));
  const waiting = wait === undefined ? {} : { wait };
  if (plain.startsWith(updateText({ code: 'CanariesRejected' })))
    return { code: 'CanariesRejected', ...waiting };
  const taskId = / of task (\S+)$/.exec(plain)?.[1];
  if (taskId === undefined) return { ...OTHER, ...waiting };
  const outcome = /(rollback paused|update rolled back) due to /.exec(plain)?.[1] ?? 'update paused';
  return { code: 'TaskFailed', outcome: outcome as UpdateOutcome, taskId, ...waiting };
}

/** A restore by version 0.1.0 stored only the message. */
export function decodeNodeMessage(text: string): 'Restarting' | 'Restored' | 'Other' {
  if (text === RESTARTING_MESSAGE) return 'Restarting';
  return text === RESTORED ? 'Restored' : 'Other';
}

/** Warnings that no release could tell apart are `Other`. */
export function decodeNodeWarning(
  text: string,
  conditions: readonly { readonly type: string; readonly message: string }[] = [],
): NodeWarningCode {
  const type = conditions.find(({ message }) => message === text)?.type;
  if (type !== undefined) return { code: 'Condition', type };
  if (text === ENGINE_LOST) return { code: 'EngineLost' };
  const [, protocol = '', port, service] = /^port (\w+)\/(\d+) of service (\S+) /.exec(text) ?? [];
  if (service !== undefined) return { code: 'PublishedPortFailed', protocol, port: Number(port), service };
  const scheme = /^the router's (HTTPS?) port /.exec(text)?.[1];
  if (scheme !== undefined) return { code: 'RouterPortFailed', scheme: scheme === 'HTTP' ? 'http' : 'https' };
  const volumes = /^the post_backup hook of task .*?: (.*)$/s.exec(text)?.[1];
  return volumes === undefined ? OTHER : { code: 'BackupHookOwed', volumes: volumes.split(', ') };
}

/** Why an atomic deployment has failed, and then the warnings of its rollback. */
export function decodeRollbackWarnings(text: string): string[] {
  return text.split('; warning: ');
}

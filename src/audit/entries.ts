/**
 * Describes calls that change no cluster state, and denials, as audit entries.
 * Invariant: of a call's parameters only names, paths and commands are used, and every text is bounded.
 */
import { isObject } from '../base/is-object.ts';
import { quotesPassword } from '../manager/records/audit/passwords.ts';
import { withoutUrlSecrets } from '../manager/records/audit/difference.ts';
import { findContract } from '../model/access/permissions.ts';
import { AUDIT_NAME_MAX, AUDIT_TEXT_MAX, type AuditEntry, clip } from '../model/audit/record.ts';
import { STACK_LABEL, type Task } from '../model/objects.ts';
import type { ChannelPurpose, TaskAction } from '../model/task-io.ts';
import { holdsCredential } from '../stacks/plan/fields.ts';
import type { NamedTask } from '../model/api/services.ts';
import { placeOf } from '../model/slots/slot.ts';
import type { ValueIndex } from '../model/access/value-search.ts';

export type Subject = Pick<AuditEntry, 'objects' | 'stack' | 'detail'>;

export function short(text: string): string {
  return clip(text, AUDIT_NAME_MAX);
}

function detailOf(text: string): string {
  return clip(withoutUrlSecrets(text), AUDIT_TEXT_MAX);
}

/** The message of a denial, which may quote the setting that was denied. */
export function reasonOf(message: string): string {
  // In a message, `secret.create: it needs` assigns nothing.
  return holdsCredential(message.replaceAll(': ', ' ')) ? '(hidden)' : detailOf(message);
}

/** `task` is undefined if this manager's replica does not have it yet. */
export function channelSubject(
  taskId: string,
  task: Task | undefined,
  purpose: ChannelPurpose,
  passwords: readonly ValueIndex[],
): Subject {
  const detail = purposeText(purpose, passwords);
  if (task === undefined) return { objects: [{ kind: 'task', id: taskId, name: taskId }], detail };
  return taskSubject(task, detail);
}

export function controlSubject(task: NamedTask, action: TaskAction): Subject {
  return taskSubject(task, action.kind === 'signal' ? `signal: ${action.signal}` : action.kind);
}

function taskSubject(task: NamedTask, detail: string): Subject {
  const { name, labels } = task.serviceAnnotations;
  const stack = labels[STACK_LABEL];
  const objects = [
    { kind: 'service', id: task.serviceId, name: short(name) },
    { kind: 'task', id: task.id, name: short(`${name}.${placeOf(task)}`) },
  ];
  return { objects, ...(stack === undefined ? {} : { stack: short(stack) }), detail };
}

function purposeText(purpose: ChannelPurpose, passwords: readonly ValueIndex[]): string {
  switch (purpose.kind) {
    case 'exec': {
      const { command, container } = purpose;
      const head = container === undefined ? 'exec' : `exec in ${container}`;
      const words = command.map((word) => (/^[^\s"]+$/.test(word) ? word : JSON.stringify(word)));
      const program = holdsCredential(command[0]) ? '' : ` ${words[0]}`;
      const isHidden =
        holdsCredential([command, command.join(' ')]) ||
        quotesPassword(command.slice(1).join(' '), passwords);
      return detailOf(isHidden ? `${head}:${program} (arguments hidden)` : `${head}: ${words.join(' ')}`);
    }
    case 'attach':
      return purpose.container === undefined ? 'attach' : detailOf(`attach to ${purpose.container}`);
    case 'copy-in':
    case 'copy-out':
      return clip(`${purpose.kind}: ${purpose.path}`, AUDIT_TEXT_MAX);
    case 'dial':
      return `port-forward: ${purpose.port}`;
  }
}

/** What the parameters of a call name, or ''. They may not have been validated. */
export function targetOf(params: unknown): string {
  if (!isObject(params)) return '';
  const { ref, name, image, stack, spec } = params as Readonly<Record<string, unknown>>;
  const inSpec = isObject(spec) ? (spec as { readonly name?: unknown }).name : undefined;
  const target = [ref, name, image, inSpec, stack].find((value) => typeof value === 'string') ?? '';
  // People give `join-token rm` and `token rm` the token instead of its name.
  return /SWM(?:TKN|API)-/.test(target) ? '(hidden)' : short(target);
}

/** The object and stack that the parameters of a call name. */
export function callSubject(operation: string, params: unknown): Subject {
  const name = targetOf(params);
  if (name === '') return { objects: [] };
  const { stack: named, spec } = params as {
    readonly stack?: unknown;
    readonly spec?: { labels?: unknown } | null;
  };
  const stack =
    named ?? (spec?.labels as Readonly<Record<string, unknown>> | null | undefined)?.[STACK_LABEL];
  const own = findContract(operation)?.subject ?? 'object';
  // A list of a stack's objects names only the stack.
  const kind = targetOf({ ...(params as object), stack: null }) === '' ? 'stack' : own;
  return { objects: [{ kind, id: '', name }], ...(typeof stack === 'string' ? { stack: short(stack) } : {}) };
}

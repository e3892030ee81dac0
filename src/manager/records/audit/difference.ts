/**
 * Describes a batch of actions as the objects that it changes, field by field.
 * Invariants: no secret's value is returned (tables.ts), and the result's size is bounded.
 */
import {
  AUDIT_NAME_MAX,
  AUDIT_TEXT_MAX,
  type AuditEntry,
  type AuditField,
  type AuditObject,
  clip,
} from '../../../model/audit/record.ts';
import { sourceIdentityId } from '../../../model/access/identity.ts';
import { type Service, STACK_IMAGE_LABEL, STACK_LABEL, type TableName } from '../../../model/objects.ts';
import type { FieldChange } from '../../../model/stack/api.ts';
import type { Stack } from '../../../model/stack/objects.ts';
import { isOneOff, originOf } from '../../../model/stack/one-off.ts';
import { differences, isCommandField, textOf } from '../../../stacks/plan/fields.ts';
import { passwordTest } from '../../../stacks/plan/password-fields.ts';
import { passwordsIn, quotesPassword, specsOfStack } from './passwords.ts';
import type { Action } from '../../state/actions.ts';
import type { StateView } from '../../state/view.ts';
import { taskRule, type TableRule, tableRules } from './tables.ts';

/** Characters of JSON for the objects of one record, and as many again for their fields. */
export const DIFFERENCE_LENGTH_MAX = 8_000;

/** Fields of specs that hold secrets, or free-form settings of drivers that may. */
const SECRET_FIELDS: ReadonlySet<string> = new Set(['env', 'data', 'headers', 'options', 'driverOptions']);
/** They only repeat other fields. */
const REDUNDANT_FIELDS: ReadonlySet<unknown> = new Set(['dockerEcho', STACK_IMAGE_LABEL]);
/** The parts of a URL that may be a token. */
const URL_USER = /(:\/\/)[^\s/@]{1,2048}@/g;
const URL_QUERY = /(:\/\/[^\s?]{1,2048}\?)\S+/g;
const HIDDEN = '(hidden)';

type Fields = Readonly<Record<string, unknown>>;
type Rule = TableRule<Fields>;

/** One object that a batch writes. */
interface Write {
  readonly table: TableName;
  readonly rule: Rule;
  readonly id: string;
  readonly before: Fields | undefined;
  readonly after: Fields | undefined;
}

export type Difference = Pick<AuditEntry, 'objects' | 'stack' | 'truncated' | 'detail'> & {
  readonly outcome?: 'failed';
};

/** What the actions will change in `view`. A `switch` stands for the actions of its chunks. */
export function differenceOf(view: StateView, actions: readonly Action[]): Difference {
  const writes = withoutSourceIdentities(writesOf(view, actions));
  const serviceNames = new Map(
    writes.filter(({ table }) => table === 'service').map((write) => [write.id, nameOf(view, write)]),
  );
  const objects: AuditObject[] = [];
  const room = { objects: DIFFERENCE_LENGTH_MAX, fields: DIFFERENCE_LENGTH_MAX };
  for (const write of writes) {
    const head = {
      kind: write.table,
      id: clip(write.id, AUDIT_NAME_MAX),
      name: clip(
        (write.table === 'credential' && serviceNames.get(write.id)) || nameOf(view, write),
        AUDIT_NAME_MAX,
      ),
      action: actionOf(write),
    };
    room.objects -= JSON.stringify(head).length;
    if (room.objects < 0) break;
    const all = head.action === 'remove' || room.fields < 0 ? [] : fieldsOf(view, writes, write);
    const fields = all.filter(
      (field) => room.fields >= 0 && (room.fields -= JSON.stringify(field).length) >= 0,
    );
    objects.push(fields.length === 0 ? head : { ...head, fields });
  }
  const [stack, ...others] = new Set(writes.flatMap((write) => stacksOf(view, writes, write)));
  const failure = writes.map(({ rule, after }) => after && rule.failure?.(after)).find(Boolean);
  return {
    objects,
    ...(failure === undefined ? {} : { outcome: 'failed', detail: clip(failure, AUDIT_TEXT_MAX) }),
    ...(stack === undefined || others.length > 0 ? {} : { stack: clip(stack, AUDIT_NAME_MAX) }),
    ...(room.objects < 0 || room.fields < 0 ? { truncated: true } : {}),
  };
}

/** A record that named the identity of its source would be hidden from the stack's deployers. */
function withoutSourceIdentities(writes: readonly Write[]): Write[] {
  const own = new Set(writes.flatMap(({ table, id }) => (table === 'source' ? sourceIdentityId(id) : [])));
  return writes.filter(({ table, id }) => table !== 'identity' || !own.has(id));
}

function writesOf(view: StateView, actions: readonly Action[]): Write[] {
  return actions.flatMap((action): Write[] => {
    if (action.kind === 'switch')
      return action.chunks.flatMap((id) =>
        writesOf(view, (view.get('chunk', id)?.actions ?? []) as Action[]),
      );
    if (action.kind === 'patch-task' && (action.patch.removedAt ?? action.patch.podMetadata) !== undefined) {
      const before = view.get('task', action.id) as Fields | undefined;
      const rule = taskRule as unknown as Rule;
      const after = action.patch.removedAt === undefined ? before : undefined;
      return before === undefined ? [] : [{ table: 'task', rule, id: action.id, before, after }];
    }
    if (!('table' in action)) return [];
    const { table } = action;
    const rule = tableRules[table] as Rule | null;
    if (rule === null) return [];
    const id = action.kind === 'delete' ? action.id : action.object.id;
    const before = view.get(table, id) as Fields | undefined;
    const after = (action.kind === 'delete' ? undefined : action.object) as Fields | undefined;
    return before === undefined && after === undefined ? [] : [{ table, rule, id, before, after }];
  });
}

function actionOf({ before, after }: Write): NonNullable<AuditObject['action']> {
  if (after === undefined || after['pendingDelete'] === true) return 'remove';
  return before === undefined ? 'create' : 'update';
}

function nameOf(view: StateView, { table, rule, id, before, after }: Write): string {
  if (table === 'credential') return view.get('service', id)?.spec.name ?? id;
  return rule.name?.(after ?? before ?? {}) ?? id;
}

/** The stacks that the object is in before and after. Credentials are in that of their service. */
function stacksOf(view: StateView, writes: readonly Write[], write: Write): (string | undefined)[] {
  const { table, rule, id, before, after } = write;
  if (table === 'credential' && writes.some((other) => other.table === 'service')) return [];
  if (table === 'credential') {
    const service = view.get('service', id);
    return [service && tableRules.service?.stack?.(service)];
  }
  return [before, after].flatMap((object) => (object === undefined ? [] : [rule.stack?.(object)]));
}

/** Whether one of the texts in `value` has a password of the service that is written. */
function hasPassword(view: StateView, { table, before, after }: Write, value: unknown): boolean {
  if (table !== 'service') return false;
  const specs = [before, after].flatMap((one) => (one as Service | undefined)?.spec ?? []);
  const others = specs.filter(isOneOff).flatMap(({ labels }) => specsOfStack(view, labels));
  return quotesPassword(textOf(value), passwordsIn(view, [...specs.map(({ task }) => task), ...others]));
}

/** Tests whether the stack's files have put a password into a setting of the service, or of the one that a one-off copies. */
function passwordChanges(
  view: StateView,
  writes: readonly Write[],
  { table, after }: Write,
): (change: FieldChange) => boolean {
  if (table !== 'service') return () => false;
  const { spec } = after as unknown as Service;
  const id = spec.labels[STACK_LABEL] ?? '';
  const written = writes.find((one) => one.table === 'stack' && one.id === id)?.after as Stack | undefined;
  const { passwordFields = [] } = written ?? view.get('stack', id) ?? {};
  const isPassword = passwordTest(passwordFields, originOf(spec) ?? spec.name);
  return (change) => isPassword({ ...change, path: change.path.slice(1) });
}

function fieldsOf(view: StateView, writes: readonly Write[], write: Write): AuditField[] {
  const { rule, before, after = {} } = write;
  const isPassword = passwordChanges(view, writes, write);
  const base = (before ?? rule.defaults ?? {}) as Fields;
  const keys =
    rule.compared ?? Object.keys({ ...base, ...after }).filter((key) => key !== 'id' && key !== 'meta');
  const fields = new Map<string, AuditField>();
  for (const key of keys) {
    for (const change of differences(base[key], after[key], [key])) {
      const { path, masked, old, new: next } = change;
      if (REDUNDANT_FIELDS.has(path.at(-1))) continue;
      const isShown = rule.shown.includes(key) || rule.shown.includes(`${key}.${path[1]}`);
      // The keys inside a field that is not shown may be secret too.
      const known = isShown ? path : path.slice(0, key === 'spec' ? 2 : 1);
      const short = known.slice(key === 'spec' ? 1 : 0).map((part) => clip(part, AUDIT_NAME_MAX));
      const isCommand = isCommandField(path);
      const values =
        !isShown ||
        masked === true ||
        isSecret(path) ||
        isPassword(change) ||
        (isCommand && hasPassword(view, write, [old, next]))
          ? ({ masked: true } as const)
          : { old: before === undefined ? undefined : bounded(old), new: bounded(next) };
      fields.set(known.join('\n'), { path: short, ...values });
    }
  }
  return [...fields.values()];
}

function isSecret(path: readonly string[]): boolean {
  // A label may be named `env`.
  return path.some(
    (part, at) => SECRET_FIELDS.has(part) && (path[at - 1] !== 'labels' || at < path.length - 1),
  );
}

/** Hides the user and the query of every URL in the text. */
export function withoutUrlSecrets(text: string): string {
  return text.includes('://')
    ? text.replace(URL_USER, `$1${HIDDEN}@`).replace(URL_QUERY, `$1${HIDDEN}`)
    : text;
}

/** The value without the secrets inside it; the beginning of its JSON if that is long. */
function bounded(value: unknown): unknown {
  if (typeof value === 'string') return clip(withoutUrlSecrets(value), AUDIT_TEXT_MAX);
  if (typeof value !== 'object' || value === null) return value;
  const text = JSON.stringify(value, (key, member: unknown) => {
    if (SECRET_FIELDS.has(key)) return HIDDEN;
    return typeof member === 'string' ? withoutUrlSecrets(member) : member;
  });
  return text.length <= AUDIT_TEXT_MAX ? JSON.parse(text) : clip(text, AUDIT_TEXT_MAX);
}

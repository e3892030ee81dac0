/** `audit`: who did what, and who was denied. */
import { escapeValue } from '../../../base/control-characters.ts';
import { AUDIT_PAGE_MAX, type AuditFilter } from '../../../model/audit/api.ts';
import {
  type AuditField,
  type AuditObject,
  type AuditRecord,
  auditKinds,
  clip,
} from '../../../model/audit/record.ts';
import { fullName, type Run, type SwarmdCommand, UsageError } from '../../command.ts';
import { withApi, withConnectionFlags } from '../../connection/host.ts';
import { nextPage } from '../../connection/long-poll.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { localTimeText } from '../../flags/time.ts';
import { FlagReader } from '../../flags/values.ts';
import { formatTable, isFitted, printLine } from '../../output/format.ts';
import { rangeOf } from '../history/range.ts';

const HEADERS = ['TIME', 'USER', 'FROM', 'OPERATION', 'OBJECT', 'OUTCOME', 'DETAILS'];
const DETAILS_LENGTH_MAX = 100;
/** The table omits this prefix of a path, except for labels, which a service has too. */
const MAIN_CONTAINER = /^task\.container\.(?!labels)/;

export function registerAudit(program: SwarmdCommand, run: Run): void {
  const command = program
    .sub('audit', 'show who changed what, who read something secret, and who was denied')
    .value('--since <time>', 'records from a time (2026-03-01 14:05) or duration ago (2h)')
    .value('--until <time>', 'records up to a time or duration ago')
    .value('--user <name>', 'of this token, certificate or user; "local" is the unix socket')
    .value('--stack <name>', 'of this stack')
    .value('--object <name>', 'of this object: a name, an id, or KIND/NAME')
    .oneOf('--kind <kind>', 'of this kind', [...auditKinds])
    .flag('--denied', 'the same as --kind denial')
    .value('-n, --tail <records>', 'the last records only', 'all')
    .flag('-f, --follow', 'keep showing new records')
    .flag('--no-trunc', 'whole differences')
    .oneOf('--format <format>', 'a table, or one JSON object a line', ['table', 'json']);
  withConnectionFlags(command).run(run, (_args, self) => audit(run.cli, self));
}

function filterOf(cli: CliEnv, command: SwarmdCommand, flags: FlagReader): AuditFilter {
  const isDenied = flags.bool('denied') === true;
  const kind = flags.text('kind') ?? (isDenied ? 'denial' : undefined);
  if (isDenied && kind !== 'denial')
    throw new UsageError(`--denied conflicts with --kind ${kind}`, fullName(command));
  if (flags.has('until') && flags.bool('follow') === true)
    throw new UsageError('--until conflicts with --follow', fullName(command));
  const [user, stack, object] = ['user', 'stack', 'object'].map((flag) => flags.text(flag));
  const given = Object.entries({ ...rangeOf(command, cli), user, stack, object, kind });
  return Object.fromEntries(given.filter(([, value]) => value !== undefined));
}

function audit(cli: CliEnv, command: SwarmdCommand): Promise<number> {
  const flags = new FlagReader(command.opts());
  const filter = filterOf(cli, command, flags);
  const tail = flags.text('tail') === 'all' ? undefined : flags.count('tail');
  const print =
    flags.text('format') === 'json' ? jsonPrinter(cli) : tablePrinter(cli, flags.bool('trunc') === false);
  return withApi(command, cli, async (api) => {
    const { records, end } = await lastRecords(api, filter, tail ?? Infinity);
    // A table that keeps growing cannot have anything below it.
    if (flags.bool('follow') !== true && isFitted(cli, command.opts()))
      cli.terminal.stdout.write(
        formatTable(
          cli,
          HEADERS,
          records.map((record) => cellsOf(record, false)),
          { optional: ['FROM'] },
        ),
      );
    else print(records);
    if (flags.bool('follow') === true) await follow(cli, api, { ...filter, after: end }, print);
    return 0;
  });
}

/** Reads backwards, so that records which are added meanwhile come after `end`. */
async function lastRecords(
  api: ApiConnection,
  filter: AuditFilter,
  count: number,
): Promise<{ readonly records: readonly AuditRecord[]; readonly end: string }> {
  const records: AuditRecord[] = [];
  const query = () => ({
    ...filter,
    newestFirst: true,
    limit: Math.max(1, Math.min(count - records.length, AUDIT_PAGE_MAX)),
  });
  let page = await api.call('audit.list', query());
  const { end } = page;
  for (;;) {
    records.push(...page.records);
    if (!page.more || records.length >= count) return { records: records.slice(0, count).reverse(), end };
    page = await api.call('audit.list', { ...query(), after: page.cursor });
  }
}

type Print = (records: readonly AuditRecord[]) => void;

/** Prints new records until the user interrupts. It outlasts elections and a restart of the daemon. */
async function follow(
  cli: CliEnv,
  api: ApiConnection,
  query: AuditFilter & { readonly after: string },
  print: Print,
): Promise<void> {
  const { interrupt: signal } = cli;
  let next = query;
  const poll = (waitMs: number) => api.call('audit.list', { ...next, waitMs });
  try {
    for (;;) {
      const page = await nextPage(cli, signal, poll);
      print(page.records);
      next = { ...query, after: page.cursor };
    }
  } catch (error) {
    // Ctrl-C is the normal way to stop following.
    if (!signal.aborted) throw error;
  }
}

function jsonPrinter(cli: CliEnv): Print {
  return (records) => {
    for (const record of records)
      printLine(cli, JSON.stringify({ time: new Date(record.at).toISOString(), ...record }));
  };
}

/** Prints the headers with the first records. Columns only grow, so that later records line up with them. */
function tablePrinter(cli: CliEnv, isWhole: boolean): Print {
  let widths: readonly number[] | null = null;
  return (records) => {
    const rows = [
      ...(widths === null ? [HEADERS] : []),
      ...records.map((record) => cellsOf(record, isWhole)),
    ];
    const grown = HEADERS.map((_, at) =>
      rows.reduce((width, row) => Math.max(width, row[at]?.length ?? 0), widths?.[at] ?? 0),
    );
    widths = grown;
    const line = (row: readonly string[]): string =>
      row.map((cell, at) => (at === HEADERS.length - 1 ? cell : cell.padEnd((grown[at] ?? 0) + 3))).join('');
    for (const row of rows) printLine(cli, line(row).trimEnd());
  };
}

function cellsOf(record: AuditRecord, isWhole: boolean): string[] {
  const { at, caller, node, operation, outcome, count = 1 } = record;
  const details = detailsText(record);
  return [
    localTimeText(at),
    caller.name === ''
      ? '-'
      : `${caller.name} (${caller.role ?? (caller.via === 'cluster' ? 'swarmd' : '-')})`,
    caller.via === 'socket' && node !== undefined ? `${caller.from} of ${node}` : caller.from || '-',
    operation,
    objectsText(record),
    count > 1 ? `${outcome} ${count} times` : outcome,
    isWhole ? details : clip(details, DETAILS_LENGTH_MAX),
  ].map(escapeValue);
}

function objectsText({ objects, stack }: AuditRecord): string {
  const object = objects.find(({ kind }) => kind === 'task' || kind === 'stack') ?? objects[0];
  if (object !== undefined) return `${object.kind}/${object.name}`;
  return stack === undefined ? '-' : `stack/${stack}`;
}

function detailsText({ objects, detail, truncated }: AuditRecord): string {
  if (detail !== undefined) return detail;
  const [only, ...others] = objects;
  const parts = only !== undefined && others.length === 0 ? [fieldsText(only)] : objects.map(changeText);
  return [...parts, ...(truncated === true ? ['and more'] : [])].join('; ');
}

function changeText(object: AuditObject): string {
  const fields = fieldsText(object);
  return `${object.action} ${object.kind}/${object.name}${fields === '' ? '' : ` (${fields})`}`;
}

function fieldsText({ action, fields = [] }: AuditObject): string {
  const values = ({ path, masked, old, new: next }: AuditField): string => {
    if (masked === true) return '(hidden)';
    const text = (value: unknown): string => valueText(path, value);
    return action === 'create' ? text(next) : `${text(old)} -> ${text(next)}`;
  };
  // A new object's name is shown already, and what it leaves empty says nothing.
  const isNoise = ({ path, new: next }: AuditField): boolean =>
    action === 'create' && (path[0] === 'name' || next === null || JSON.stringify(next) === '[]');
  return fields
    .filter((field) => !isNoise(field))
    .map((field) => `${field.path.join('.').replace(MAIN_CONTAINER, '')}: ${values(field)}`)
    .join(', ');
}

function valueText(path: readonly string[], value: unknown): string {
  if (value === undefined) return '(not set)';
  if (path[0] === 'expiresAt' && typeof value === 'number') return localTimeText(value);
  return typeof value === 'string' ? value : JSON.stringify(value);
}

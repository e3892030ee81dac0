/** The audit log. Its filters and its page are in the address, and its first page is live. */
import type { JSX } from 'preact';
import { useLayoutEffect, useMemo, useRef } from 'preact/hooks';
import type { AuditFilter, AuditQuery } from '../../../../model/audit/api.ts';
import { auditKinds } from '../../../../model/audit/record.ts';
import { call } from '../../api/client.ts';
import { type Query, useRead, useTopic } from '../../api/query.ts';
import { session } from '../../api/session.ts';
import { useStore } from '../../api/store.ts';
import { hrefWith, place, setParameters } from '../../app/location.ts';
import { Choice, Field } from '../../ui/form.tsx';
import { Card, Page } from '../../ui/layout.tsx';
import { Empty, Loaded } from '../../ui/states.tsx';
import { readPage, refreshPage, type Shown } from './audit-pages.ts';
import { AuditRow } from './audit-record.tsx';
import { localTime } from '../../../../presentation/format.ts';

const PAGE_RECORDS = 50;
const KINDS = [
  ['', 'All'],
  ['change', 'Changes'],
  ['reveal', 'Reveals'],
  ['denial', 'Denials'],
] as const;
const FIELDS = [
  ['user', 'User', 'text'],
  ['stack', 'Stack', 'text'],
  ['object', 'Object', 'text'],
  ['since', 'Since', 'datetime-local'],
  ['until', 'Until', 'datetime-local'],
] as const;

/** Times in the address are in milliseconds, so that a link means the same in every time zone. */
function timeOf(text: string | null): number | undefined {
  const ms = Number(text);
  return Number.isSafeInteger(ms) && ms > 0 && ms < 8e15 ? ms : undefined;
}

function localText(ms: number | undefined): string {
  return ms === undefined ? '' : localTime(ms).slice(0, 16);
}

function filterOf(query: URLSearchParams): AuditFilter {
  const [user, stack, object] = ['user', 'stack', 'object'].map((name) => query.get(name) || undefined);
  const kind = auditKinds.find((one) => one === query.get('kind'));
  const given = {
    user,
    stack,
    object,
    kind,
    sinceMs: timeOf(query.get('since')),
    untilMs: timeOf(query.get('until')),
  };
  return Object.fromEntries(Object.entries(given).filter(([, value]) => value !== undefined));
}

function useRecords(filter: AuditFilter, before: string | null): Query<Shown> {
  const key = JSON.stringify([filter, before]);
  const known = useMemo((): { shown?: Shown } => ({}), [key]);
  const changes = useTopic('audit');
  const read = async (signal: AbortSignal): Promise<Shown> => {
    const list = (query: AuditQuery) => call('audit.list', query, { signal });
    if (before !== null) return await readPage(list, { ...filter, after: before }, PAGE_RECORDS);
    known.shown = await (known.shown === undefined
      ? readPage(list, filter, PAGE_RECORDS)
      : refreshPage(list, filter, PAGE_RECORDS, known.shown));
    return known.shown;
  };
  return useRead(key, read, [before === null && changes]);
}

function set(name: string, value: string | number | null): void {
  setParameters({ [name]: value, before: null });
}

/** A field applies on Enter or when it is left, because the API matches whole names. */
function Filters({ query }: { readonly query: URLSearchParams }): JSX.Element {
  return (
    <div class="table-tools audit-filters">
      {FIELDS.map(([name, label, type]) => (
        <Field label={label}>
          {type === 'text' ? (
            <FilterInput
              value={query.get(name) ?? ''}
              type="search"
              onChange={(text) => set(name, text.trim())}
            />
          ) : (
            <FilterInput
              value={localText(timeOf(query.get(name)))}
              type={type}
              onChange={(text) => set(name, Date.parse(text) || null)}
            />
          )}
        </Field>
      ))}
    </div>
  );
}

interface FilterInputProps {
  readonly value: string;
  readonly type: 'search' | 'datetime-local';
  readonly onChange: (text: string) => void;
}

/** It is set only when `value` changes, so that a new record does not undo what is being typed. */
function FilterInput({ value, type, onChange }: FilterInputProps): JSX.Element {
  const input = useRef<HTMLInputElement>(null);
  useLayoutEffect(() => {
    // A date that is being typed passes through years which are no filter.
    const isTyping = type === 'datetime-local' && document.activeElement === input.current;
    if (input.current !== null && !isTyping) input.current.value = value;
  }, [value]);
  return (
    <input
      ref={input}
      type={type as 'search'}
      onChange={({ currentTarget }) => onChange(currentTarget.value)}
      onInput={({ currentTarget }) => currentTarget.value === '' && onChange('')}
    />
  );
}

function Records({
  shown: { records, hasOlder },
  isFirst,
}: {
  readonly shown: Shown;
  readonly isFirst: boolean;
}): JSX.Element {
  return (
    <>
      {records.length === 0 ? (
        <Empty title="No records">Filters match whole names. New records appear here as they are made.</Empty>
      ) : (
        <div class="scroll" tabIndex={0} role="group" aria-label="Records">
          <table>
            <thead>
              <tr>
                <th scope="col">Time</th>
                <th scope="col" class="minor">
                  User
                </th>
                <th scope="col">Operation</th>
                <th scope="col" class="minor">
                  Object
                </th>
                <th scope="col">Outcome</th>
              </tr>
            </thead>
            <tbody>
              {records.map((record) => (
                <AuditRow key={record.cursor} record={record} />
              ))}
            </tbody>
          </table>
        </div>
      )}
      {(hasOlder || !isFirst) && (
        <div class="table-foot row end">
          {!isFirst && (
            <a class="button" href={hrefWith({ before: null })}>
              Newest
            </a>
          )}
          {hasOlder && (
            <a class="button" href={hrefWith({ before: records.at(-1)?.cursor ?? null })}>
              Older
            </a>
          )}
        </div>
      )}
    </>
  );
}

export function AuditPage(): JSX.Element {
  const { query } = useStore(place);
  const isAdmin = useStore(session).caller?.role === 'admin';
  const before = query.get('before');
  const records = useRecords(filterOf(query), before);
  const subtitle = isAdmin
    ? 'Who changed what, who read something secret, and who was denied'
    : 'What was done to the objects that you manage';
  const options = KINDS.filter(([kind]) => isAdmin || kind !== 'denial');
  const kinds = (
    <Choice
      label="Kind"
      options={options}
      value={query.get('kind') ?? ''}
      onChange={(kind) => set('kind', kind)}
    />
  );
  return (
    <Page title="Audit log" subtitle={subtitle} actions={kinds}>
      <Card flush>
        <div class="table audit">
          <Filters query={query} />
          <Loaded query={records}>{(shown) => <Records shown={shown} isFirst={before === null} />}</Loaded>
        </div>
      </Card>
    </Page>
  );
}

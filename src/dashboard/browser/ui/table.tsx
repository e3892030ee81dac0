/** A table that sorts, filters and pages its rows, and keeps these choices in the address. */
import { ArrowDown, ArrowUp } from 'lucide-preact';
import type { ComponentChildren, JSX } from 'preact';
import { useMemo } from 'preact/hooks';
import { setParameters, useParameter } from '../app/location.ts';
import { Empty } from './states.tsx';
import { naturalCompare } from '../../../presentation/format.ts';

const PAGE_ROWS = 50;

export interface Column<T> {
  readonly title: string;
  /** The value by which rows are sorted and filtered. It is also the cell, unless `cell` is given. */
  readonly value?: (row: T) => string | number;
  readonly cell?: (row: T) => ComponentChildren;
  readonly isNumeric?: boolean;
  /** Left out on a narrow screen. */
  readonly isMinor?: boolean;
}

interface TableProps<T> {
  /** The plural of what the rows are, such as `services`. */
  readonly noun: string;
  /** In their default order. */
  readonly rows: readonly T[];
  readonly columns: readonly Column<T>[];
  readonly keyOf: (row: T) => string;
  /** Shown if there are no rows. */
  readonly empty?: ComponentChildren;
  /** Controls beside the filter. */
  readonly tools?: ComponentChildren;
}

function selected<T>(
  rows: readonly T[],
  columns: readonly Column<T>[],
  filter: string,
  order: string,
): readonly T[] {
  const words = filter.toLowerCase().split(/\s+/).filter(Boolean);
  const matches = (row: T): boolean => {
    const text = columns
      .map((column) => column.value?.(row) ?? '')
      .join(' ')
      .toLowerCase();
    return words.every((word) => text.includes(word));
  };
  const found = words.length === 0 ? rows : rows.filter(matches);
  const value = columns.find(({ title }) => title === order.replace(/^-/, ''))?.value;
  if (value === undefined) return found;
  const sign = order.startsWith('-') ? -1 : 1;
  return found.toSorted((first, second) => {
    const [a, b] = [value(first), value(second)];
    return sign * (typeof a === 'number' && typeof b === 'number' ? a - b : naturalCompare(`${a}`, `${b}`));
  });
}

function classOf<T>({ isNumeric, isMinor }: Column<T>): string {
  return `${isNumeric === true ? 'numeric' : ''} ${isMinor === true ? 'minor' : ''}`;
}

export function Table<T>({ noun, rows, columns, keyOf, empty, tools }: TableProps<T>): JSX.Element {
  const [filter] = useParameter(`${noun}.filter`);
  const [order, setOrder] = useParameter(`${noun}.sort`);
  const [pageText, setPage] = useParameter(`${noun}.page`, '1');
  const found = useMemo(() => selected(rows, columns, filter, order), [rows, filter, order]);
  const last = Math.max(1, Math.ceil(found.length / PAGE_ROWS));
  const page = Math.min(last, Math.max(1, Math.floor(Number(pageText)) || 1));
  const hasFilter = rows.length > 8 || filter !== '';
  const heading = (column: Column<T>): JSX.Element => {
    const { title, value } = column;
    const sort = order === title ? 'ascending' : order === `-${title}` ? 'descending' : undefined;
    return (
      <th scope="col" class={classOf(column)} aria-sort={sort}>
        {value === undefined ? (
          title
        ) : (
          <button type="button" onClick={() => setOrder(order === title ? `-${title}` : title)}>
            {title}
            {sort === 'ascending' && <ArrowUp aria-hidden="true" />}
            {sort === 'descending' && <ArrowDown aria-hidden="true" />}
          </button>
        )}
      </th>
    );
  };
  return (
    <div class="table">
      {(hasFilter || tools !== undefined) && (
        <div class="table-tools row">
          {hasFilter && (
            <input
              type="search"
              aria-label={`Filter ${noun}`}
              placeholder={`Filter ${noun}`}
              value={filter}
              onInput={({ currentTarget }) =>
                setParameters({ [`${noun}.filter`]: currentTarget.value, [`${noun}.page`]: null })
              }
            />
          )}
          {tools}
        </div>
      )}
      {rows.length === 0 && (empty ?? <Empty title={`No ${noun}`} />)}
      {rows.length > 0 && found.length === 0 && <Empty title={`No ${noun} match the filter`} />}
      {found.length > 0 && (
        <div class="scroll" tabIndex={0} role="group" aria-label={noun}>
          <table>
            <thead>
              <tr>{columns.map(heading)}</tr>
            </thead>
            <tbody>
              {found.slice((page - 1) * PAGE_ROWS, page * PAGE_ROWS).map((row) => (
                <tr key={keyOf(row)}>
                  {columns.map((column) => (
                    <td class={classOf(column)}>{(column.cell ?? column.value)?.(row)}</td>
                  ))}
                </tr>
              ))}
            </tbody>
          </table>
        </div>
      )}
      {last > 1 && (
        <div class="table-foot row">
          <span class="soft spacer">
            {(page - 1) * PAGE_ROWS + 1}–{Math.min(found.length, page * PAGE_ROWS)} of {found.length} {noun}
          </span>
          <button type="button" class="button" disabled={page === 1} onClick={() => setPage(`${page - 1}`)}>
            Previous
          </button>
          <button
            type="button"
            class="button"
            disabled={page === last}
            onClick={() => setPage(`${page + 1}`)}
          >
            Next
          </button>
        </div>
      )}
    </div>
  );
}

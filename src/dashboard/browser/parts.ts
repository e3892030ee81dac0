/** Components shared by several pages. */
import { type ComponentChildren, h, type JSX } from 'preact';
import type { Finding, Subject, TaskRow, Severity } from '../views.ts';

/** Limit on the subjects that a finding names. */
const NAMED = 8;

const severityLabels: Readonly<Record<Severity, string>> = {
  broken: 'Broken',
  troubled: 'In trouble',
  notice: 'Notice',
  fine: 'Fine',
};

/** A severity icon, distinguished by shape and color, with a label for screen readers. */
export function mark(severity: Severity): JSX.Element {
  return h('span', { class: `mark ${severity}`, role: 'img', 'aria-label': severityLabels[severity] });
}

export function linkTo({ kind, id, name }: Subject): JSX.Element {
  return h('a', { href: `#/${kind}/${id}` }, name);
}

export function section(
  title: string,
  children: ComponentChildren,
  aside: ComponentChildren = null,
): JSX.Element {
  return h(
    'section',
    { 'aria-label': title },
    h('div', { class: 'title' }, h('h2', null, title), aside),
    children,
  );
}

/** A table column: its title and how to render a cell. */
export interface Column<Row> {
  readonly title: string;
  /** `tight`: never wraps. `low`: hidden on narrow screens. */
  readonly kind?: 'tight' | 'tight low';
  readonly cell: (row: Row) => ComponentChildren;
}

export function table<Row extends object>(
  label: string,
  columns: readonly Column<Row>[],
  rows: readonly Row[],
): JSX.Element {
  return h(
    'table',
    { 'aria-label': label },
    h(
      'thead',
      null,
      h(
        'tr',
        null,
        columns.map((column) => h('th', { scope: 'col', class: column.kind ?? '' }, column.title)),
      ),
    ),
    h(
      'tbody',
      null,
      rows.map((row) =>
        h(
          'tr',
          { key: 'id' in row ? String(row.id) : null },
          columns.map((column) => h('td', { class: column.kind ?? '' }, column.cell(row))),
        ),
      ),
    ),
  );
}

export function findingList(findings: readonly Finding[], isOwnPage = false): JSX.Element | null {
  if (findings.length === 0) return null;
  return h(
    'ul',
    { class: 'findings' },
    findings.map((finding) => findingItem(finding, isOwnPage)),
  );
}

function findingItem({ severity, subjects, what, why, help }: Finding, isOwnPage: boolean): JSX.Element {
  const named = subjects.slice(0, NAMED).flatMap((subject, i) => [i === 0 ? '' : ', ', linkTo(subject)]);
  const more = subjects.length > NAMED ? ` and ${subjects.length - NAMED} more` : '';
  const each = subjects.length > 1 ? ': each ' : ' ';
  return h(
    'li',
    { class: severity },
    mark(severity),
    h(
      'div',
      null,
      h(
        'p',
        { class: 'what' },
        isOwnPage || subjects.length === 0 ? capital(what) : [named, more, each, what],
      ),
      why === '' ? null : h('p', { class: 'why' }, why),
      help === '' ? null : h('p', { class: 'help' }, capital(help)),
    ),
  );
}

export function capital(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1);
}

/** A table of tasks that links to either their service or their node. */
export function taskTable(label: string, tasks: readonly TaskRow[], withService: boolean): JSX.Element {
  const hasReasons = tasks.some((task) => task.reason !== '');
  return table(
    label,
    [
      {
        title: 'Task',
        cell: (task) => [
          mark(task.severity),
          withService ? h('a', { href: `#/service/${task.service.id}` }, task.name) : task.name,
        ],
      },
      ...(withService
        ? []
        : [{ title: 'Node', cell: (task: TaskRow) => (task.node === null ? 'none' : linkTo(task.node)) }]),
      { title: 'State', kind: 'tight', cell: (task) => task.state },
      ...(hasReasons
        ? [{ title: 'Reason', cell: ({ reason }: TaskRow) => h('span', { class: 'reason' }, reason) }]
        : []),
    ],
    tasks,
  );
}

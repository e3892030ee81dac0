/**
 * The store's objects, with their indexes and an undo journal.
 * Invariants: the indexes always agree with the rows; a row is in its table exactly while it has an object; every
 * change in the journal can be rolled back.
 */
import { type TableName, type Tables, tableNames, type Task } from '../../model/objects.ts';
import type { Change } from './actions.ts';
import { Multimap, type Link } from './multimap.ts';
import type { NamedTable } from './view.ts';

export type AnyObject = Tables[TableName];

/** The cell that holds one object. It lets the object be changed, indexed and restored without another lookup by id. */
export interface Row<T extends AnyObject | null = AnyObject | null> {
  readonly table: TableName;
  readonly id: string;
  object: T;
  ofService: Link<Task> | null;
  ofNode: Link<Task> | null;
  /** Sequence number of the row's last change, counted across commits. */
  changed: number;
}

/** One change in the journal. */
interface Entry {
  readonly row: Row;
  readonly change: Change;
  /** The value of `row.changed` before this change. */
  readonly earlier: number;
}

const namedTables: ReadonlySet<TableName> = new Set<TableName>(['service', 'network', 'secret', 'config']);

/** The object's unique name within its table; null if it has none. */
export function nameOf(table: TableName, object: AnyObject | null): string | null {
  if (object === null || !namedTables.has(table)) return null;
  // A service that is being deleted releases its name, so that it can be recreated at once.
  if (table === 'service' && (object as Tables['service']).pendingDelete) return null;
  return (object as Tables[NamedTable]).spec.name;
}

export class IndexedTables {
  readonly tasksByService = new Multimap<Task>();
  readonly tasksByNode = new Multimap<Task>();
  readonly #rows = new Map(tableNames.map((table) => [table, new Map<string, Row>()]));
  readonly #names = new Map<string, string>();
  readonly #onChange: (change: Change, isUndone: boolean) => void;
  #journal: Entry[] = [];
  /** Sequence number of the journal's first change. */
  #first = 0;

  constructor(onChange: (change: Change, isUndone: boolean) => void) {
    this.#onChange = onChange;
  }

  /** The rows of a table by id, oldest first. */
  of<T extends TableName>(table: T): ReadonlyMap<string, Row<Tables[T]>> {
    return this.#rows.get(table) as Map<string, Row<Tables[T]>>;
  }

  /** Id of the object that has the name. */
  owner(table: TableName, name: string): string | undefined {
    return this.#names.get(`${table}/${name}`);
  }

  /** Adds an object whose id is not in the table. */
  insert(table: TableName, object: AnyObject): void {
    this.replace({ table, id: object.id, object: null, ofService: null, ofNode: null, changed: -1 }, object);
  }

  /** Replaces the row's object; null deletes it. */
  replace(row: Row, object: AnyObject | null): void {
    const change = this.#write(row, object);
    const earlier = row.changed;
    row.changed = this.#first + this.#journal.length;
    this.#journal.push({ row, change, earlier });
    this.#onChange(change, false);
  }

  /** A savepoint for `rollBack`. */
  get mark(): number {
    return this.#journal.length;
  }

  /** Clears the journal, and returns its changes in order. */
  commit(): Change[] {
    const changes = this.#journal.map(({ change }) => change);
    this.#first += changes.length;
    this.#journal = [];
    return changes;
  }

  /**
   * Rolls back to the savepoint `mark`, restoring each row once. Iteration order may differ afterwards.
   * @returns the net change that was undone for each row, in the order in which the rows were first changed.
   */
  rollBack(mark = 0): Change[] {
    const net: Change[] = [];
    for (const { row, change, earlier } of this.#journal.splice(mark).reverse()) {
      if (earlier >= this.#first + mark) continue;
      row.changed = earlier;
      const { table, id, before } = change;
      if (before === row.object) continue;
      net.push(change.after === row.object ? change : ({ table, id, before, after: row.object } as Change));
      this.#onChange(this.#write(row, before), true);
    }
    return net.reverse();
  }

  #write(row: Row, after: AnyObject | null): Change {
    const { table, id, object: before } = row;
    row.object = after;
    if (after === null) this.#rows.get(table)?.delete(id);
    else if (before === null) this.#rows.get(table)?.set(id, row);
    if (table === 'task') {
      const task = after as Task | null;
      row.ofService = this.tasksByService.move(row.ofService, task?.serviceId ?? '', task);
      row.ofNode = this.tasksByNode.move(row.ofNode, task?.nodeId ?? '', task);
    } else this.#rename(row, nameOf(table, before), nameOf(table, after));
    return { table, id, before, after } as Change;
  }

  #rename({ table, id }: Row, from: string | null, to: string | null): void {
    // During a rollback, the name may already be back with its previous owner.
    if (from !== null && from !== to && this.owner(table, from) === id)
      this.#names.delete(`${table}/${from}`);
    if (to !== null) this.#names.set(`${table}/${to}`, id);
  }
}

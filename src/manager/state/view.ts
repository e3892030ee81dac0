/** The read side of the store: what planners and the API see. */
import type { NodeId, ServiceId } from '../../model/ids.ts';
import type { TableName, Tables, Task } from '../../model/objects.ts';
import type { Change, Outcome } from './actions.ts';

export type NamedTable = 'service' | 'network' | 'secret' | 'config';

/** Data derived from the state and maintained incrementally. */
export interface DerivedState<T extends TableName = TableName> {
  /** It gets only the changes of these tables. Absent: of all. */
  readonly tables?: readonly T[];
  /** @param isUndone whether this rolls back a change of a tentative plan. */
  changed(change: Change<T>, isUndone: boolean): void;
}

/** A consistent, read-only state. Iteration order is not part of it: planners order by slot, name or id. */
export interface StateView {
  /** Log index of the last applied entry. */
  readonly index: number;
  get<T extends TableName>(table: T, id: string): Tables[T] | undefined;
  all<T extends TableName>(table: T): Iterable<Tables[T]>;
  count(table: TableName): number;
  byName<T extends NamedTable>(table: T, name: string): Tables[T] | undefined;
  tasksOfService(id: ServiceId): readonly Task[];
  /** Tasks assigned to a node. */
  tasksOfNode(id: NodeId): readonly Task[];
  /** The outcome of a recently applied batch with this idempotency key. */
  outcome(key: string): Outcome | undefined;
  /** The data that `create` derives from the state. It is built on the first call, and maintained from then on. */
  derived<T extends DerivedState>(create: (view: StateView) => T): T;
}

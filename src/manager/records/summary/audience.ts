/** The rows that were sent to the watchers who share a role, a scope and a selection, and the differences to send next. */
import { deepEqual } from '../../../base/deep-equal.ts';
import type { Caller } from '../../../model/access/caller.ts';
import {
  type NodeSummary,
  type ServiceSummary,
  type SummarySelection,
  type TaskSummary,
  wantsTopics,
  type WatchMessage,
} from '../../../model/summary/api.ts';
import { CallerScope } from '../../access/caller-scope.ts';
import type { Change } from '../../state/actions.ts';
import type { StateView } from '../../state/view.ts';
import type { Affected } from './affected.ts';
import type { Rows } from './rows.ts';
import { changedTopics } from './topics.ts';

/** A message without what the manager says of itself. */
export type Update = Omit<WatchMessage, 'atMs' | 'hasLeader'>;

export const NO_UPDATE: Update = { nodes: [], services: [], tasks: [], removed: [], changed: [] };

/** Equal for callers and selections that get the same messages. */
export function audienceKey({ role, stacks }: Caller, { nodes, services, tasks }: SummarySelection): string {
  const filter = tasks && [tasks.service, tasks.node, tasks.stack, tasks.ended === true];
  return JSON.stringify([role, stacks, nodes, services, filter]);
}

export class Audience {
  readonly #view: StateView;
  readonly #caller: Caller;
  readonly #selection: SummarySelection;
  #nodes = new Map<string, NodeSummary>();
  #services = new Map<string, ServiceSummary>();
  #tasks = new Map<string, TaskSummary>();

  constructor(view: StateView, caller: Caller, selection: SummarySelection) {
    this.#view = view;
    this.#caller = caller;
    this.#selection = selection;
  }

  /** Replaces all rows. */
  load(rows: Rows): void {
    const { nodes, services, tasks } = rows.select(
      new CallerScope(this.#caller, this.#view),
      this.#selection,
    );
    [this.#nodes, this.#services, this.#tasks] = [byId(nodes), byId(services), byId(tasks)];
  }

  everything(): Update {
    return {
      ...NO_UPDATE,
      reset: true,
      nodes: [...this.#nodes.values()],
      services: [...this.#services.values()],
      tasks: [...this.#tasks.values()],
    };
  }

  /** Builds the affected rows again. Returns null if the audience sees no difference. */
  update(rows: Rows, changes: readonly Change[], affected: Affected): Update | null {
    const view = this.#view;
    const selection = this.#selection;
    const scope = new CallerScope(this.#caller, view);
    const ids = scope.isScoped && affected.haveNamesChanged ? this.#withMessages(affected) : affected;
    const removed: string[] = [];
    const nodes = refresh(this.#nodes, selection.nodes ? ids.nodes : [], removed, (id) => {
      const node = view.get('node', id);
      return node && rows.node(scope, node);
    });
    const services = refresh(this.#services, selection.services ? ids.services : [], removed, (id) => {
      const service = view.get('service', id);
      return service && rows.service(scope, service);
    });
    const tasks = refresh(this.#tasks, selection.tasks ? ids.tasks : [], removed, (id) => {
      const task = view.get('task', id);
      return task && rows.task(scope, selection.tasks ?? {}, task);
    });
    const changed = wantsTopics(selection) ? changedTopics(scope, changes, affected) : [];
    const isEmpty = [nodes, services, tasks, removed, changed].every(({ length }) => length === 0);
    return isEmpty ? null : { nodes, services, tasks, removed, changed };
  }

  /** Adds the rows that quote a message, in which names are hidden. */
  #withMessages(affected: Affected): Record<'nodes' | 'services' | 'tasks', Set<string>> {
    const ids = {
      nodes: new Set(affected.nodes),
      services: new Set(affected.services),
      tasks: new Set(affected.tasks),
    };
    for (const id of this.#nodes.keys())
      if (this.#view.get('node', id)?.description.warnings?.length) ids.nodes.add(id);
    for (const { id, problems } of this.#services.values()) if (problems.length > 0) ids.services.add(id);
    for (const { id, reason } of this.#tasks.values()) if (reason !== '') ids.tasks.add(id);
    return ids;
  }
}

function byId<T extends { readonly id: string }>(rows: readonly T[]): Map<string, T> {
  return new Map(rows.map((row) => [row.id, row]));
}

/** Updates `known` and returns the rows that differ. Only ids that were known go to `removed`. */
function refresh<T>(
  known: Map<string, T>,
  ids: Iterable<string>,
  removed: string[],
  rowOf: (id: string) => T | undefined,
): T[] {
  const different: T[] = [];
  for (const id of ids) {
    const row = rowOf(id);
    if (row === undefined) {
      if (known.delete(id)) removed.push(id);
    } else if (!deepEqual(known.get(id), row)) {
      known.set(id, row);
      different.push(row);
    }
  }
  return different;
}

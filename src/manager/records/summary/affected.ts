/** Finds the rows that changes of the state may have changed. The cost depends on the changes alone. */
import { deepEqual } from '../../../base/deep-equal.ts';
import {
  type ClusterNode,
  type Service,
  STACK_LABEL,
  type TableName,
  type Task,
} from '../../../model/objects.ts';
import { isLive, isServing } from '../../../model/task-state.ts';
import type { ManagedVolume } from '../../../model/volumes/objects.ts';
import type { Change } from '../../state/actions.ts';
import { selectorsOfSpec, selectorsOfTask } from '../../state/selector-index.ts';
import type { StateView } from '../../state/view.ts';
import { volumeIndex } from '../../state/volume-index.ts';

/** These decide which names a confined caller may read in a message. */
const NAMING_TABLES: ReadonlySet<TableName> = new Set(['network', 'secret', 'config', 'stack', 'grant']);

/** The net changes since they were last taken: one for each object. */
export class NetChanges {
  readonly #tables = new Map<TableName, Map<string, Change>>();

  add(change: Change): void {
    const changes = this.#tables.getOrInsertComputed(change.table, () => new Map());
    const first = changes.get(change.id);
    changes.set(change.id, first === undefined ? change : ({ ...change, before: first.before } as Change));
  }

  take(): Change[] {
    const all = [...this.#tables.values()].flatMap((changes) => [...changes.values()]);
    this.#tables.clear();
    return all;
  }
}

/** The ids of the rows to build again. */
export class Affected {
  readonly nodes = new Set<string>();
  readonly services = new Set<string>();
  readonly tasks = new Set<string>();
  /** The services whose spec or number of ready tasks may have changed. */
  readonly readiness = new Set<string>();
  /** A node came, went, or changed in a way that concerns services and routes. */
  hasNodeChanged = false;
  /** Messages may have to hide other names than before. */
  haveNamesChanged = false;
  readonly #view: StateView;

  constructor(view: StateView, changes: readonly Change[]) {
    this.#view = view;
    for (const { table, id, before, after } of changes) {
      if (table === 'task') this.#task(before, after);
      else if (table === 'service') this.#service(before, after);
      else if (table === 'managedVolume') this.#volume(before, after);
      else if (table === 'node') {
        this.nodes.add(id);
        this.hasNodeChanged ||= !deepEqual(standingOf(before), standingOf(after));
      } else this.haveNamesChanged ||= NAMING_TABLES.has(table);
    }
  }

  #task(before: Task | null, after: Task | null): void {
    const hasFlipped = readinessOf(before) !== readinessOf(after);
    for (const task of [before, after]) {
      if (task === null) continue;
      this.tasks.add(task.id);
      if (task.nodeId !== '') this.nodes.add(task.nodeId);
      this.#add(task.serviceId, hasFlipped);
      for (const { id } of selectorsOfTask(this.#view, task)) this.#add(id, hasFlipped);
    }
  }

  #service(before: Service | null, after: Service | null): void {
    const view = this.#view;
    const either = after ?? before;
    if (either === null) return;
    this.#add(either.id, true);
    this.haveNamesChanged = true;
    for (const { spec } of [before ?? either, either]) {
      for (const { id } of selectorsOfSpec(view, spec)) this.#add(id, true);
      // A service that another one waits for runs only once, and is counted differently.
      for (const { service } of spec.dependsOn ?? []) {
        const needed = view.byName('service', service);
        if (needed !== undefined) this.services.add(needed.id);
      }
    }
    // Tasks go with their service to another stack, and so to other callers.
    const hasMoved = stackOf(before) !== stackOf(after);
    for (const task of view.tasksOfService(either.id)) {
      this.tasks.add(task.id);
      if (hasMoved && task.nodeId !== '') this.nodes.add(task.nodeId);
      for (const { id } of selectorsOfTask(view, task)) this.services.add(id);
    }
  }

  /** The leader notes when a condition begins or ends, also if only time has passed. */
  #volume(before: ManagedVolume | null, after: ManagedVolume | null): void {
    if (deepEqual(before?.alerted, after?.alerted)) return;
    for (const { user } of this.#view.derived(volumeIndex).records((after ?? before)?.name ?? '')) {
      const service = this.#view.byName('service', user?.service ?? '');
      if (service !== undefined) this.services.add(service.id);
    }
  }

  #add(serviceId: string, affectsReadiness: boolean): void {
    this.services.add(serviceId);
    if (affectsReadiness) this.readiness.add(serviceId);
  }
}

function stackOf(service: Service | null): string | null {
  return service && (service.spec.labels[STACK_LABEL] ?? '');
}

function readinessOf(task: Task | null): 'none' | 'unready' | 'ready' {
  if (task === null || !isLive(task)) return 'none';
  return isServing(task) ? 'ready' : 'unready';
}

/** Leaves out the addresses and containers of a node, which change with its tasks. */
function standingOf(node: ClusterNode | null): unknown {
  return node && [node.status.state, node.spec, node.description];
}

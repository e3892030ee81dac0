/** What a daemon can know of its tasks, from its disk and from the messages that have reached it. */
import type { TaskId } from '../../../src/model/ids.ts';
import type { Task } from '../../../src/model/objects.ts';
import type { AssignmentMessage } from '../../../src/model/session/messages.ts';
import { ManagerLink, type ManagerLinkDependencies } from '../../../src/worker/connection/manager-link.ts';

export class KnownTasks {
  #tasks: ReadonlyMap<TaskId, Task>;
  /** The tasks after a change whose last message has yet to arrive. */
  #next: Map<TaskId, Task> | null = null;

  constructor(stored: readonly Task[]) {
    this.#tasks = new Map(stored.map((task) => [task.id, task]));
  }

  isToldToStop(id: TaskId): boolean {
    return ['shutdown', 'remove'].includes(this.#tasks.get(id)?.desiredState ?? 'remove');
  }

  receive({ type, put, remove, more }: Pick<AssignmentMessage, 'type' | 'put' | 'remove' | 'more'>): void {
    const next = (this.#next ??= new Map(type === 'complete' ? [] : this.#tasks));
    for (const { kind, id } of remove) if (kind === 'task') next.delete(id);
    for (const { kind, id, value } of put) if (kind === 'task') next.set(id, value);
    if (!more) [this.#tasks, this.#next] = [next, null];
  }

  /** A link whose messages pass through here before the agent gets them. */
  watching(Link: typeof ManagerLink = ManagerLink): typeof ManagerLink {
    const watched = (dependencies: ManagerLinkDependencies): ManagerLinkDependencies => ({
      ...dependencies,
      onMessage: (message, claimed) => {
        if (message.kind === 'welcome') this.#next = null;
        if (message.kind === 'assignments') this.receive(claimed?.completed(message) ?? message);
        return dependencies.onMessage(message, claimed);
      },
    });
    return class extends Link {
      constructor(dependencies: ManagerLinkDependencies, addresses: readonly string[]) {
        super(watched(dependencies), addresses);
      }
    };
  }
}

/** What one caller gets for one query: of the namesakes, of their changes, and with which values. */
import { type Caller, isInScope } from '../../../../model/access/caller.ts';
import type { ObjectEvent, ObjectQuery } from '../../../../model/kubernetes/api.ts';
import type { KubernetesDocument } from '../../../../model/kubernetes/document.ts';
import { CallerScope, isRestricted } from '../../../access/caller-scope.ts';
import type { StateView } from '../../../state/view.ts';
import { withValue } from '../schema/json.ts';
import { type Entry, type NameChange, withVersion } from './catalog.ts';
import { textAt } from './fields.ts';
import { maskDocument, withMessages } from './masks.ts';
import { selectorTest } from './selectors.ts';

export class Selection {
  readonly query: ObjectQuery;
  readonly caller: Caller;
  readonly #matches: (document: KubernetesDocument) => boolean;

  /** Throws INVALID_ARGUMENT for a selector that cannot be read. */
  constructor(query: ObjectQuery, caller: Caller) {
    this.query = query;
    this.caller = caller;
    this.#matches = selectorTest(query);
  }

  /** The namesake that the caller means, if the query selects it. */
  pick(namesakes: readonly Entry[]): Entry | undefined {
    const entry = namesakes.find(({ stack }) => stack === '' || isInScope(this.caller, stack));
    return entry !== undefined && this.#matches(entry.document) ? entry : undefined;
  }

  /** Returns the function that shows entries. It holds for one state. */
  shower(view: StateView): (entry: Entry) => KubernetesDocument {
    if (!isRestricted(this.caller)) return ({ served }) => served;
    const scope = new CallerScope(this.caller, view);
    return ({ served, serviceId, stack, claimStack }) => {
      const topic = serviceId === undefined ? { stack } : { serviceId };
      // An object outside stacks is shown to all, but its values are only for those who could change it.
      const shown = scope.seesValues && scope.seesStack(stack) ? served : maskDocument(served);
      const isForeign =
        served.kind === 'PersistentVolume' &&
        !scope.seesStack(claimStack ?? (stack || textAt(served, 'spec', 'claimRef', 'namespace')));
      const own = isForeign
        ? (withValue(shown, ['spec', 'claimRef'], undefined) as KubernetesDocument)
        : shown;
      return withMessages(own, (message) => scope.messages(topic, message));
    };
  }

  /** An object that enters or leaves the selection is added or deleted, as is one whose name goes to another. */
  events(changes: readonly NameChange[], view: StateView): ObjectEvent[] {
    const { query } = this;
    const show = this.shower(view);
    return changes.flatMap(({ namespace, name, version, ...change }): ObjectEvent[] => {
      if ((query.namespace ?? namespace) !== namespace || (query.name ?? name) !== name) return [];
      const [before, after] = [this.pick(change.before), this.pick(change.after)];
      if (before === after) return [];
      // A namesake that comes to the front may be older than the change.
      const shown = (entry: Entry): KubernetesDocument =>
        entry.served.metadata.resourceVersion === String(version)
          ? show(entry)
          : withVersion(show(entry), version);
      if (after !== undefined && before?.document.metadata.uid === after.document.metadata.uid)
        return [{ type: 'MODIFIED', object: shown(after) }];
      return [
        ...(before === undefined ? [] : [{ type: 'DELETED' as const, object: shown(before) }]),
        ...(after === undefined ? [] : [{ type: 'ADDED' as const, object: shown(after) }]),
      ];
    });
  }
}

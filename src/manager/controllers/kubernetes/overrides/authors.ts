/** Records whose fields the edits of a document are. That decides which of them the next apply removes. */
import { deepEqual } from '../../../../base/deep-equal.ts';
import { childOf, difference, isEmpty, union } from '../schema/field-set.ts';
import { withValue } from '../schema/json.ts';
import { LAST_APPLIED_PATH, lastApplied } from '../schema/apply.ts';
import { afterUpdate, managersOf, objectChanges, OWN_MANAGER, withManagers } from '../schema/managers.ts';
import { normalize } from '../schema/normalize.ts';
import { shapeOfKind } from '../schema/shapes.ts';
import { utcText } from '../../../../model/cron.ts';
import type { KubernetesDocument, Members } from '../../../../model/kubernetes/document.ts';
import { applyDocument } from '../../../../stacks/formats/kubernetes/apply/merge.ts';

export interface Edit {
  readonly stored: KubernetesDocument;
  readonly edited: KubernetesDocument;
  /** It rolls a client's write back. What returns is that client's again, so its next manifest can drop it. */
  readonly isReturn: boolean;
}

/** The text of a manifest that was last applied, with what has returned. */
export function withReturned(last: string, { stored, edited, isReturn }: Edit): string {
  if (!isReturn) return last;
  const manifest = JSON.parse(last) as KubernetesDocument;
  const { spec } = applyDocument(edited, stored, manifest);
  return deepEqual(spec, manifest['spec']) ? last : JSON.stringify({ ...manifest, spec });
}

/** The edited document, with its field managers and the annotation of `kubectl apply`. */
export function withAuthors(edit: Edit, nowMs: number): Members {
  if (deepEqual(edit.stored, edit.edited)) return edit.edited;
  const [document, last] = [withFieldManagers(edit, nowMs), lastApplied(edit.stored)];
  if (last === undefined || !edit.isReturn) return document;
  return withValue(document, LAST_APPLIED_PATH, `${withReturned(JSON.stringify(last), edit)}\n`);
}

function withFieldManagers({ stored, edited, isReturn }: Edit, nowMs: number): Members {
  const managers = managersOf(stored) ?? [];
  if (managers.length === 0) return edited;
  const [before, after, shape] = [normalize(stored), normalize(edited), shapeOfKind(stored.kind)];
  const changes = objectChanges(before, after, shape);
  const writer = {
    manager: OWN_MANAGER,
    apiVersion: after.apiVersion,
    subresource: '',
    time: utcText(nowMs),
  };
  const applier = managers.findLast(
    ({ operation, subresource, fields }) =>
      operation === 'Apply' && subresource === '' && !isEmpty(childOf(fields, 'f:spec')),
  );
  if (!isReturn || applier === undefined) return withManagers(edited, afterUpdate(managers, changes, writer));
  const { removed: added } = objectChanges(after, before, shape);
  return withManagers(
    edited,
    managers.map((one) => ({
      ...one,
      fields:
        one === applier
          ? union(difference(one.fields, changes.removed), added)
          : difference(one.fields, union(changes.removed, changes.written)),
    })),
  );
}

/** Records whose fields the edits of a document are. That decides which of them the next apply removes. */
import { deepEqual } from '../../../../base/deep-equal.ts';
import {
  childOf,
  difference,
  type FieldSet,
  isEmpty,
  union,
} from '../../../../kubernetes/schema/field-set.ts';
import { withValue } from '../../../../kubernetes/schema/json.ts';
import { LAST_APPLIED_PATH, lastApplied } from '../../../../kubernetes/schema/apply.ts';
import {
  afterUpdate,
  managersOf,
  objectChanges,
  OWN_MANAGER,
  withManagers,
} from '../../../../kubernetes/schema/managers.ts';
import { normalize } from '../../../../kubernetes/schema/normalize.ts';
import { shapeOfKind } from '../../../../kubernetes/schema/shapes.ts';
import { utcText } from '../../../../model/cron.ts';
import { type KubernetesDocument, type Members, valueAt } from '../../../../model/kubernetes/document.ts';
import { applyDocument } from '../../../../stacks/formats/kubernetes/apply/merge.ts';
import { podUserPath, userEdits, withUsers } from './inherited-user.ts';

export interface Edit {
  readonly stored: KubernetesDocument;
  readonly edited: KubernetesDocument;
  /** It rolls a client's write back. What returns is that client's again, so its next manifest can drop it. */
  readonly isReturn: boolean;
}

/** The text of a manifest that was last applied, with the edits that count as its own. */
export function withReturned(last: string, { stored, edited, isReturn }: Edit): string {
  const manifest = JSON.parse(last) as KubernetesDocument;
  const users = valueAt(manifest, ...podUserPath(stored.kind)) === undefined ? [] : userEdits(stored, edited);
  const { spec } = isReturn ? applyDocument(edited, stored, manifest) : withUsers(manifest, users);
  return deepEqual(spec, manifest['spec']) ? last : JSON.stringify({ ...manifest, spec });
}

/** The edited document, with its field managers and the annotation of `kubectl apply`. */
export function withAuthors(edit: Edit, nowMs: number): Members {
  if (deepEqual(edit.stored, edit.edited)) return edit.edited;
  const [document, last] = [withFieldManagers(edit, nowMs), lastApplied(edit.stored)];
  if (last === undefined) return document;
  const text = JSON.stringify(last);
  const next = withReturned(text, edit);
  return next === text ? document : withValue(document, LAST_APPLIED_PATH, `${next}\n`);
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
  if (!isReturn || applier === undefined) {
    const lackedBy = (document: Members): FieldSet =>
      objectChanges(after, document as KubernetesDocument, shape).removed;
    const removals = userEdits(stored, edited).map((one) => ({ ...one, value: undefined }));
    const users = lackedBy(withUsers(after, removals));
    const ofPod = lackedBy(withValue(after, podUserPath(stored.kind), undefined));
    const all = afterUpdate(managers, changes, writer);
    const owner = all.findLast(
      ({ operation, fields }) =>
        operation === 'Apply' && !isEmpty(ofPod) && isEmpty(difference(ofPod, fields)),
    );
    return withManagers(
      edited,
      owner
        ? all.map((one) => ({ ...one, fields: (one === owner ? union : difference)(one.fields, users) }))
        : all,
    );
  }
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

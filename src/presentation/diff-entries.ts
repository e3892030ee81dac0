/** Rewrites a plan's changes in the terms of the user's files, without swarmd's own records. JSON output has them all. */
import { deepEqual } from '../base/deep-equal.ts';
import { EXPOSE_LABEL } from '../model/network/expose.ts';
import { VIRTUAL_IP_LABEL } from '../model/network/lasting-addresses.ts';
import type { FieldChange, ObjectChange } from '../model/stack/api.ts';
import { COMPOSE_NAMES_LABEL, CONTAINER_NAME_LABEL } from '../model/stack/compose-names.ts';
import { HOME_LABEL, PROJECT_LABEL, SENT_OWNER_LABEL } from '../model/stack/project.ts';
import { BLANK_LABEL, COPY_HINT, INHERITED_LABEL, sentFileHint } from '../model/stack/sent-files.ts';
import { NOWHERE, STOP_LABELS } from '../model/stack/stopped.ts';
import { TRAEFIK_ROUTES_LABEL } from '../model/stack/traefik-labels.ts';
import { DEFAULT_RESTART_LABEL } from '../model/workload/one-shot.ts';
import { PAUSE_LABEL, SAFE_UPDATE_LABEL } from '../model/workload/safe-update.ts';
import { SLOW_START_LABEL } from '../model/workload/slow-start.ts';
import { isOfCopies, restartsText, type ShownChange, shownChanges } from './stack-changes.ts';

export interface DiffEntry extends ShownChange {
  /** What happens to a service's tasks. */
  readonly effect?: string;
}

/** Labels that record a command or a default. No file has them. */
const INTERNAL_LABELS = [
  ...STOP_LABELS,
  COMPOSE_NAMES_LABEL,
  DEFAULT_RESTART_LABEL,
  PAUSE_LABEL,
  HOME_LABEL,
  PROJECT_LABEL,
  SENT_OWNER_LABEL,
  BLANK_LABEL,
  INHERITED_LABEL,
  TRAEFIK_ROUTES_LABEL,
];

export function diffEntries(changes: readonly ObjectChange[]): DiffEntry[] {
  const byHint = Map.groupBy(shownChanges(changes), ({ kind, name }) =>
    kind === 'secret' ? sentFileHint(name) : null,
  );
  return [
    ...byHint.entries().flatMap(([hint, secrets]) => (hint === null ? [] : [filesEntry(hint, secrets)])),
    ...(byHint.get(null) ?? []).map((change) =>
      change.kind === 'service' ? { ...withoutInternalLabels(change), effect: restartsText(change) } : change,
    ),
  ];
}

/** One entry for the secrets that carry a bind's files. A secret with fields replaces another version. */
function filesEntry(hint: string, secrets: readonly ObjectChange[]): DiffEntry {
  const entry = { kind: 'copy of', name: hint === COPY_HINT ? 'read-only files' : hint, fields: [] };
  if (secrets.every(({ action }) => action === 'remove'))
    return { ...entry, kind: 'unused copy of', action: 'remove' };
  const isNew = secrets.every(({ action, fields }) => action === 'create' && fields.length === 0);
  return { ...entry, action: isNew ? 'create' : 'update' };
}

/** The change in the file's terms: a label that stands for a key becomes that key, and internal labels go. */
export function withoutInternalLabels(change: ObjectChange): ObjectChange {
  const fields = change.fields.flatMap(inFileTerms);
  const written = fields.filter((field) => !isDerived(field));
  return { ...change, fields: written.length > 0 ? written : fields };
}

/** These usually follow from another setting, so they are shown only if nothing else explains the change. */
function isDerived({ path }: FieldChange): boolean {
  if (path[0] === 'labels') return path[1] === SAFE_UPDATE_LABEL || path[1] === SLOW_START_LABEL;
  return path[1] === 'placement' && path[2] === 'directories';
}

function inFileTerms(field: FieldChange): FieldChange[] {
  const [section, label = ''] = field.path;
  const last = field.path.at(-1);
  if (last === 'constraints' && Array.isArray(field.old)) {
    const old = field.old.filter((one) => one !== NOWHERE);
    return deepEqual(old, field.new) ? [] : [{ ...field, old }];
  }
  // Files have entries of their own.
  if (isOfCopies(field)) return [];
  if (last === 'secrets' && Array.isArray(field.old) && Array.isArray(field.new)) {
    const isDeclared = ({ name }: { readonly name: string }): boolean => sentFileHint(name) === null;
    const [old, next] = [field.old.filter(isDeclared), field.new.filter(isDeclared)];
    return deepEqual(old, next) ? [] : [{ ...field, old, new: next }];
  }
  if (last === EXPOSE_LABEL) return [{ ...field, path: ['task', 'container', 'expose'] }];
  if (section !== 'labels') return [field];
  if (label === CONTAINER_NAME_LABEL) return [{ ...field, path: ['containerName'] }];
  if (label === VIRTUAL_IP_LABEL)
    return [{ path: ['endpoint', 'mode'], [field.new === undefined ? 'old' : 'new']: 'vip' }];
  return INTERNAL_LABELS.includes(label) ? [] : [field];
}

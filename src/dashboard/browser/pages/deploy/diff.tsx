/** What a deployment changes, by object and field. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { type DiffEntry, diffEntries } from '../../../../presentation/diff-entries.ts';
import { fieldValues, keyText, type ShownChange } from '../../../../presentation/stack-changes.ts';
import type { FieldChange, ObjectChange } from '../../../../model/stack/api.ts';
import { call } from '../../api/client.ts';
import { useRead } from '../../api/query.ts';
import { Empty, Loaded } from '../../ui/states.tsx';
import { Badge } from '../../ui/status.tsx';
import { changesBetween, isVariable } from './changes.ts';

const OBJECTS_SHOWN = 100;

const ACTIONS = {
  create: <Badge severity="fine">created</Badge>,
  update: <Badge severity="troubled">changed</Badge>,
  remove: <Badge severity="broken">removed</Badge>,
  keep: <Badge>kept</Badge>,
} as const;

interface ChangeListProps {
  readonly changes: readonly ObjectChange[];
  /** Stored Kubernetes objects. */
  readonly objects?: readonly ShownChange[];
}

/** The values of variables are hidden until they are asked for. */
export function ChangeList({ changes, objects = [] }: ChangeListProps): JSX.Element {
  const [isRevealed, setRevealed] = useState(false);
  const [limit, setLimit] = useState(OBJECTS_SHOWN);
  const shown: readonly DiffEntry[] = [...objects, ...diffEntries(changes)];
  if (shown.length === 0) return <Empty title="No changes" />;
  const hasVariables = shown.some(({ fields }) => fields.some((one) => isVariable(one) && !one.masked));
  return (
    <div class="diff">
      {shown.slice(0, limit).map((change) => (
        <div class="diff-object" key={`${change.kind}/${change.name}`}>
          <div class="row">
            {ACTIONS[change.action]}
            <span class="soft">{change.kind}</span>
            <strong class="spacer">{change.name}</strong>
            {change.effect && <span class="soft small">{change.effect}</span>}
          </div>
          {change.fields.length > 0 && (
            <dl>
              {change.fields.map((field) => (
                <div>
                  <dt>{keyText(change.kind, field)}</dt>
                  <Values field={field} isRevealed={isRevealed} />
                </div>
              ))}
            </dl>
          )}
        </div>
      ))}
      {(hasVariables || shown.length > limit) && (
        <div class="row">
          {shown.length > limit && (
            <button type="button" class="button" onClick={() => setLimit(limit + 5 * OBJECTS_SHOWN)}>
              Show more ({shown.length - limit} left)
            </button>
          )}
          {hasVariables && (
            <button type="button" class="button" onClick={() => setRevealed(!isRevealed)}>
              {isRevealed ? 'Hide' : 'Show'} environment values
            </button>
          )}
        </div>
      )}
    </div>
  );
}

function Values(props: { readonly field: FieldChange; readonly isRevealed: boolean }): JSX.Element {
  const { field, isRevealed } = props;
  if (field.masked === true) return <dd class="soft">secret, not shown</dd>;
  const [old, next] = isVariable(field) && !isRevealed ? ['••••••', '••••••'] : fieldValues(field);
  return (
    <dd>
      {field.old !== undefined && <del class="is-broken">{old}</del>}
      {field.new !== undefined && <ins class="is-fine">{next}</ins>}
    </dd>
  );
}

interface RevisionChangesProps {
  readonly stack: string;
  /** 0 is the state before the first revision. */
  readonly from: number;
  readonly to: number;
}

/** The differences between two revisions. It needs `stack.revision`. */
export function RevisionChanges({ stack, from, to }: RevisionChangesProps): JSX.Element {
  const query = useRead(JSON.stringify([stack, from, to]), async (signal) => {
    const read = (revision: number) => call('stack.revision', { stack, revision }, { signal });
    const [before, after, view] = await Promise.all([
      from === 0 ? null : read(from),
      read(to),
      call('stack.inspect', { stack }, { signal }),
    ]);
    return changesBetween(before?.definition ?? null, after.definition, view);
  });
  return <Loaded query={query}>{(changes) => <ChangeList changes={changes} />}</Loaded>;
}

/** Returns a stack to an earlier revision. */
import type { JSX } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import { releases } from '../../../../model/stack/releases.ts';
import { hasChanges } from '../../../../presentation/stack-changes.ts';
import { call } from '../../api/client.ts';
import { useQuery, useTopic } from '../../api/query.ts';
import { href } from '../../app/location.ts';
import { ActionButton, ActionDialog } from '../../ui/dialog.tsx';
import { Field } from '../../ui/form.tsx';
import { dateTimeText } from '../../ui/format.ts';
import { Empty, Loaded, Notice } from '../../ui/states.tsx';
import { applyOnce, newKey } from './apply.ts';
import { ChangeList } from './diff.tsx';
import { Placement } from './review/placement.tsx';

interface RollbackProps {
  readonly stack: string;
  /** By default the previous one. */
  readonly revision?: number;
}

export function StackRollbackButton(props: RollbackProps): JSX.Element {
  return (
    <ActionButton label="Roll back" needs="stack.apply">
      {(close) => <RollbackDialog {...props} onClose={close} />}
    </ActionButton>
  );
}

function RollbackDialog(props: RollbackProps & { readonly onClose: () => void }): JSX.Element {
  const { stack, onClose } = props;
  const history = useQuery('stack.history', { stack }, [useTopic('stack')]);
  const [chosen, setChosen] = useState(props.revision);
  const working = history.data?.at(-1)?.lastWorking;
  // "The previous one" keeps its meaning if someone deploys while the dialog is open.
  const previous = useMemo(
    () =>
      working?.hasOtherChanges === false ? working.revision : releases(history.data ?? []).at(-2)?.number,
    [history.data === undefined],
  );
  const revision = chosen ?? previous;
  const target = revision === undefined ? null : { stack, definition: null, revision, prune: true };
  const [failures, setFailures] = useState(0);
  const current = history.data?.at(-1)?.number;
  const plan = useQuery('stack.plan', target, [current, failures]);
  const once = useMemo(newKey, [plan.data?.digest]);
  const apply = async (): Promise<void> => {
    if (target === null || plan.data === undefined) return;
    try {
      const request = { ...target, digest: plan.data.digest, once };
      const applied = await applyOnce((params) => call('stack.apply', params), request);
      location.hash = href(['rollout', stack], { revision: applied.revision });
    } catch (error) {
      setFailures(failures + 1);
      throw error;
    }
  };
  return (
    <ActionDialog
      title={`Roll back ${stack}`}
      onClose={onClose}
      command={['stack', 'rollback', ...(revision === undefined ? [] : ['--to', `${revision}`]), stack]}
      confirm="Roll back"
      apply={plan.data !== undefined && hasChanges(plan.data) ? apply : null}
    >
      <Loaded query={history}>
        {(revisions) =>
          target === null ? (
            <Empty title="There is no earlier revision" />
          ) : (
            <>
              <Field
                label="Revision"
                hint="It is deployed as a new revision. Data in volumes is not restored."
              >
                <select
                  value={revision}
                  onChange={({ currentTarget }) => setChosen(Number(currentTarget.value))}
                >
                  {releases(revisions)
                    .toReversed()
                    .map(({ number, at, cause, note }) => (
                      <option key={number} value={number}>
                        {number}
                        {number === current && ' (current)'} – {dateTimeText(at)} – {note || cause}
                      </option>
                    ))}
                </select>
              </Field>
              {working !== undefined && (
                <Notice
                  severity="troubled"
                  title={`The update of ${working.services.join(', ')} to the previous revision did not succeed. Revision ${working.revision} is from before the failed updates.`}
                />
              )}
              <Loaded query={plan}>
                {({ changes, warnings, digest }) => (
                  <>
                    {warnings.map((warning) => (
                      <Notice severity="troubled" title={warning} />
                    ))}
                    <ChangeList changes={changes} />
                    <Placement target={target} digest={digest} changes={changes} />
                  </>
                )}
              </Loaded>
            </>
          )
        }
      </Loaded>
    </ActionDialog>
  );
}

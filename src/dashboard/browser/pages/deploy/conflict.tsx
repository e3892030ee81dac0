/** Tells an editor that the stack is no longer the one from which they began. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import type { StackView } from '../../../../model/stack/api.ts';
import { useQuery, useTopic } from '../../api/query.ts';
import { Dialog } from '../../ui/dialog.tsx';
import { Link } from '../../ui/links.tsx';
import { Notice } from '../../ui/states.tsx';
import { Age } from '../../ui/status.tsx';
import { RevisionChanges } from './diff.tsx';
import type { Base } from './editor/draft.ts';

/** The stack as it is now: null if there is none, and undefined until that is known. */
export function useStack(stack: string): StackView | null | undefined {
  const { data } = useQuery('stack.list', {}, [useTopic('stack')]);
  return data === undefined || stack === '' ? undefined : (data.find(({ id }) => id === stack) ?? null);
}

/** Whether applying would replace something that the editor has not seen. */
export function isConflict(view: StackView | null | undefined, base: Base | null): boolean {
  return view !== undefined && view?.revision !== base?.revision;
}

interface ConflictProps {
  readonly stack: string;
  readonly view: StackView | null | undefined;
  readonly base: Base | null;
  /** Makes the stack as it is now the base. */
  readonly onAccept: (base: Base | null) => void;
}

export function Conflict({ stack, view, base, onAccept }: ConflictProps): JSX.Element | null {
  if (view === undefined || !isConflict(view, base)) return null;
  const accept = (label: string): JSX.Element => (
    <button type="button" class="button" onClick={() => onAccept(view && { stack, revision: view.revision })}>
      {label}
    </button>
  );
  if (view === null)
    return (
      <Notice severity="troubled" title={`${stack} was removed while you were editing`}>
        <p>Your input is kept.</p>
        <div class="row deploy-choices">{accept('Deploy it as a new stack')}</div>
      </Notice>
    );
  if (base === null)
    return (
      <Notice severity="troubled" title={`A stack named ${stack} already exists`}>
        <p>
          Choose another name, or deploy over <Link kind="stack" name={stack} />.
        </p>
        <div class="row deploy-choices">{accept(`Deploy over ${stack}`)}</div>
      </Notice>
    );
  return (
    <Overtaken view={view} from={base.revision} accept={accept(`Continue from revision ${view.revision}`)} />
  );
}

function Overtaken(props: {
  readonly view: StackView;
  readonly from: number;
  readonly accept: JSX.Element;
}): JSX.Element {
  const { view, from, accept } = props;
  const { id: stack, revision } = view;
  const [isOpen, setOpen] = useState(false);
  const history = useQuery('stack.history', { stack }, [revision]).data;
  const audit = useQuery('audit.list', { stack, kind: 'change', newestFirst: true, limit: 20 }, [
    revision,
  ]).data;
  const made = history?.find(({ number }) => number === revision);
  // A record is in the same log entry as its change.
  const who = audit?.records.find(({ at }) => made !== undefined && Math.abs(at - made.at) < 1_000)?.caller
    .name;
  return (
    <Notice
      severity="troubled"
      title={`${who || 'Someone'} deployed revision ${revision} while you were editing`}
    >
      <p>
        {made !== undefined && (
          <>
            That was <Age ms={made.at} />
            {made.note !== '' && ` (${made.note})`}.{' '}
          </>
        )}
        Your input is kept, and is based on revision {from}. Applying it undoes the changes that you do not
        copy into it.
      </p>
      <div class="row deploy-choices">
        <button type="button" class="button" onClick={() => setOpen(true)}>
          Show what changed
        </button>
        {accept}
      </div>
      {isOpen && (
        <Dialog title={`From revision ${from} to ${revision}`} onClose={() => setOpen(false)}>
          <RevisionChanges stack={stack} from={from} to={revision} />
        </Dialog>
      )}
    </Notice>
  );
}

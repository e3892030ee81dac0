/**
 * The review of a deployment, and the button that applies it.
 * Invariant: the definition and the digest that are applied are those of the plan on the screen.
 */
import { Download } from 'lucide-preact';
import type { JSX } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { counted } from '../../../../../base/counted.ts';
import { type SwarmdError, toSwarmdError } from '../../../../../base/errors.ts';
import { hasChanges, manifestChanges } from '../../../../../presentation/stack-changes.ts';
import type { StackSource } from '../../../../../stacks/compose/load-stack.ts';
import type { StackChanges, StackTarget } from '../../../../../model/stack/api.ts';
import { call } from '../../../api/client.ts';
import { useRead } from '../../../api/query.ts';
import { href } from '../../../app/location.ts';
import { Command } from '../../../ui/command.tsx';
import { useMayChange } from '../../../ui/dialog.tsx';
import { download } from '../../../ui/download.ts';
import { Check } from '../../../ui/form.tsx';
import { Card } from '../../../ui/layout.tsx';
import { Failure, Loading, Notice } from '../../../ui/states.tsx';
import { applyOnce, newKey } from '../apply.ts';
import { Conflict, isConflict, useStack } from '../conflict.tsx';
import { ChangeList } from '../diff.tsx';
import type { Base } from '../editor/draft.ts';
import type { Choices, Prepared } from '../loader/plan.ts';
import { type Problem, problemText } from '../loader/problems.ts';
import { Placement } from './placement.tsx';

/** The default of `--timeout`. */
const ATOMIC_TIMEOUT_MS = 600_000;
const REMARKS_SHOWN = 20;

interface ReviewProps {
  readonly stack: string;
  readonly base: Base | null;
  readonly onBase: (base: Base | null) => void;
  readonly prepare: (choices: Choices) => Promise<Prepared>;
  readonly isProject?: boolean;
  /** A package always prunes, and records its options even if no object changes. */
  readonly isPackage?: boolean;
  /** The files may be only some of the stack's, as Kubernetes manifests may. */
  readonly isPartial?: boolean;
  /** The equivalent command without the flags of the options, and the files and the variables that it reads. */
  readonly command: readonly string[];
  readonly files: readonly StackSource[];
  readonly variables: readonly string[];
  readonly onBack: () => void;
  readonly onApplied: () => void;
}

interface Reviewed {
  readonly target: StackTarget;
  readonly plan: StackChanges;
  readonly warnings: readonly string[];
  readonly notes: readonly string[];
  readonly once: string;
}

async function review({ target, problems }: Prepared): Promise<Reviewed> {
  const plan = await call('stack.plan', target);
  const texts = (wanted: Problem['level']): string[] =>
    problems.filter(({ level }) => level === wanted).map(problemText);
  return {
    target,
    plan,
    warnings: [...plan.warnings, ...texts('warning')],
    notes: texts('info'),
    once: newKey(),
  };
}

export function Review(props: ReviewProps): JSX.Element {
  const { stack, base, onBase, prepare, isPackage = false, onBack, onApplied } = props;
  const [prune, setPrune] = useState(isPackage || (base !== null && !props.isPartial));
  const [atomic, setAtomic] = useState(false);
  const [updatesImages, setUpdatesImages] = useState(false);
  const [round, setRound] = useState(0);
  const [isBusy, setBusy] = useState(false);
  const [failure, setFailure] = useState<SwarmdError | null>(null);
  const view = useStack(stack);
  const mayApply = useMayChange('stack.apply');
  const key = JSON.stringify([prune, updatesImages, base, round]);
  // A restored connection repeats a read. It must not replace a plan that is being reviewed, or was sent.
  const shown = useRef<{ readonly key: string; readonly reviewed: Reviewed }>(null);
  const { data, error } = useRead(key, async () =>
    shown.current?.key === key
      ? shown.current.reviewed
      : await review(await prepare({ prune, updatesImages })),
  );
  if (data !== undefined) shown.current = { key, reviewed: data };
  useEffect(() => setFailure(null), [key]);
  const isUnknown = failure?.code === 'OUTCOME_UNKNOWN';
  const isSent = isBusy || isUnknown;
  const apply = async ({ target, plan, once }: Reviewed): Promise<void> => {
    setBusy(true);
    try {
      const watch = atomic ? { atomicTimeoutMs: ATOMIC_TIMEOUT_MS } : {};
      const request = { ...target, ...watch, digest: plan.digest, baseRevision: base?.revision ?? 0, once };
      const { revision } = await applyOnce((params) => call('stack.apply', params), request);
      onApplied();
      location.hash = href(['rollout', stack], { revision });
    } catch (cause) {
      setFailure(toSwarmdError(cause));
      setBusy(false);
    }
  };
  const hasWork =
    data !== undefined &&
    (isPackage || hasChanges(data.plan) || (data.plan.manifests?.changes.length ?? 0) > 0);
  const isCurrent = isUnknown || (view !== undefined && !isConflict(view, base));
  const flags = [
    ...(prune && !isPackage ? [props.isProject ? '--remove-orphans' : '--prune'] : []),
    ...(atomic ? ['--atomic'] : []),
    ...(updatesImages || base === null ? [] : ['--resolve-image', 'changed']),
  ];
  return (
    <>
      {!isSent && <Conflict stack={stack} view={view} base={base} onAccept={onBase} />}
      <div class="deploy-columns">
        <div class="stack">
          {error !== null && <Failure error={error} />}
          {error?.details['unbuilt'] !== undefined && (
            <div class="row">
              <a class="button primary" href={href(['follow'])}>
                Deploy from git
              </a>
            </div>
          )}
          {data === undefined ? error === null && <Loading /> : <Plan {...data} />}
        </div>
        <Card title="Apply">
          <div class="stack">
            {!isPackage && base !== null && (
              <Check label="Prune" value={prune} onChange={setPrune} isDisabled={isSent}>
                Remove services that are not in the files.
              </Check>
            )}
            <Check label="Atomic" value={atomic} onChange={setAtomic} isDisabled={isSent}>
              Roll everything back if a service fails, or is not up in 10 minutes.
            </Check>
            {base !== null && (
              <Check
                label="Update images"
                value={updatesImages}
                onChange={setUpdatesImages}
                isDisabled={isSent}
              >
                Look up unchanged tags again.
              </Check>
            )}
            <Equivalent {...props} command={[...props.command, ...flags]} />
            {failure !== null && <Failure error={failure} />}
            <div class="row end">
              <button type="button" class="button" disabled={isBusy} onClick={onBack}>
                Back
              </button>
              {(error !== null || failure?.code === 'CONFLICT') && (
                <button type="button" class="button" onClick={() => setRound(round + 1)}>
                  Review again
                </button>
              )}
              <button
                type="button"
                class="button primary"
                disabled={!hasWork || !isCurrent || isBusy || !mayApply}
                onClick={() => data !== undefined && void apply(data)}
              >
                {isBusy ? 'Applying…' : isUnknown ? 'Try again' : 'Apply'}
              </button>
            </div>
          </div>
        </Card>
      </div>
    </>
  );
}

function Plan({ target, plan, warnings, notes }: Reviewed): JSX.Element {
  const { changes, digest } = plan;
  const objects = manifestChanges(plan);
  const counts = (['create', 'update', 'remove'] as const).map(
    (action) =>
      `${[...objects, ...changes].filter((change) => change.action === action).length} to ${action}`,
  );
  return (
    <>
      <Remarks noun="warning" texts={warnings} />
      <Remarks noun="note" texts={notes} />
      <Card title="Changes" actions={<span class="soft">{counts.join(', ')}</span>}>
        <ChangeList changes={changes} objects={objects} />
      </Card>
      <Card title="Placement">
        <Placement target={target} digest={digest} changes={changes} />
      </Card>
    </>
  );
}

function Remarks({
  noun,
  texts,
}: {
  readonly noun: 'warning' | 'note';
  readonly texts: readonly string[];
}): JSX.Element | null {
  if (texts.length === 0) return null;
  return (
    <Notice severity={noun === 'note' ? 'notice' : 'troubled'} title={counted(texts.length, noun)}>
      {texts.slice(0, REMARKS_SHOWN).map((text) => (
        <p class="lines">{text}</p>
      ))}
      {texts.length > REMARKS_SHOWN && <p>and {texts.length - REMARKS_SHOWN} more</p>}
    </Notice>
  );
}

function Equivalent({ command, files, variables }: ReviewProps): JSX.Element {
  return (
    <div class="field">
      <span>Equivalent command</span>
      <Command args={command} />
      {variables.length > 0 && <small class="soft">With {variables.join(', ')} in its environment.</small>}
      <div class="row">
        {files.map(({ file, text }) => (
          <button
            key={file}
            type="button"
            class="button"
            aria-label={`Download ${file}`}
            onClick={() => download(file, text)}
          >
            <Download aria-hidden="true" />
            {file}
          </button>
        ))}
      </div>
    </div>
  );
}

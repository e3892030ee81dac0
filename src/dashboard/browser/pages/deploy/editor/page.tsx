/** `#/deploy` and `#/deploy/STACK`: the editor, and then the review. */
import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { SwarmdError, toSwarmdError } from '../../../../../base/errors.ts';
import type { StackView } from '../../../../../model/stack/api.ts';
import { type KeptDraft, keptDraft } from '../../../api/drafts.ts';
import { useQuery, useTopic } from '../../../api/query.ts';
import { useStore } from '../../../api/store.ts';
import { href } from '../../../app/location.ts';
import { Card, Page } from '../../../ui/layout.tsx';
import { Empty, Failure, Loaded, Notice } from '../../../ui/states.tsx';
import { Confirm } from '../confirm.tsx';
import { Conflict, useStack } from '../conflict.tsx';
import { runJob } from '../loader/client.ts';
import { Review } from '../review/review.tsx';
import {
  attachmentFor,
  type Base,
  type Draft,
  EMPTY_DRAFT,
  ENV_FILE,
  type Meaning,
  meaningOf,
} from './draft.ts';
import { type Change, Editor, useChecked } from './editor.tsx';
import { restoredDraft, storedDraft } from './stored.ts';

export function DeployPage({ id }: { readonly id: string }): JSX.Element {
  const kept = keptDraft(`stack/${id}`, { store: storedDraft, restore: restoredDraft });
  const draft = useStore(kept.draft);
  if (draft === null && id !== '') return <Unopened stack={id} onOpen={(opened) => kept.draft.set(opened)} />;
  return <Editing id={id} kept={kept} draft={draft ?? EMPTY_DRAFT} />;
}

function crumbsOf(stack: string): (readonly [string, string])[] {
  return [['Stacks', href(['stacks'])], ...(stack === '' ? [] : [[stack, href(['stack', stack])] as const])];
}

/** The text has the values of variables, so it is not read until it is asked for. */
function Unopened({
  stack,
  onOpen,
}: {
  readonly stack: string;
  readonly onOpen: (draft: Draft) => void;
}): JSX.Element {
  const query = useQuery('stack.inspect', { stack }, [useTopic('stack')]);
  const [state, setState] = useState<SwarmdError | 'busy' | null>(null);
  const open = async (): Promise<void> => {
    setState('busy');
    try {
      const { text, warnings, revision, meaning } = await runJob('export', stack);
      const sources = [{ file: 'compose.yml', text }];
      onOpen({ ...EMPTY_DRAFT, name: stack, meaning, sources, warnings, base: { stack, revision } });
    } catch (error) {
      setState(toSwarmdError(error));
    }
  };
  return (
    <Page title={`Edit ${stack}`} crumbs={crumbsOf(stack)}>
      {state instanceof SwarmdError && <Failure error={state} />}
      <Loaded query={query}>
        {(view) => (
          <>
            <Origin view={view} />
            <Card>
              <Empty title="The stack opens as a compose file of what runs">
                <p>It shows the values of environment variables, but no secrets.</p>
                <button
                  type="button"
                  class="button primary deploy-choices"
                  disabled={state === 'busy'}
                  onClick={() => void open()}
                >
                  Edit
                </button>
              </Empty>
            </Card>
          </>
        )}
      </Loaded>
    </Page>
  );
}

function Origin({ view: { id, source, package: from } }: { readonly view: StackView }): JSX.Element {
  return (
    <>
      {source !== undefined && (
        <Notice severity="troubled" title={`This stack follows ${source.spec.url}`}>
          The next commit that changes it replaces what you apply here.
        </Notice>
      )}
      {from !== undefined && (
        <Notice severity="troubled" title={`This stack is the package ${from.name} ${from.version}`}>
          The next upgrade replaces what you apply here.{' '}
          <a href={href(['install', id])}>Change its options</a> instead.
        </Notice>
      )}
    </>
  );
}

function Editing(props: {
  readonly id: string;
  readonly kept: KeptDraft<Draft>;
  readonly draft: Draft;
}): JSX.Element {
  const { id, kept } = props;
  const [deployed, setDeployed] = useState<Meaning | undefined>(undefined);
  const draft = { ...props.draft, meaning: deployed ?? props.draft.meaning };
  const [isReviewing, setReviewing] = useState(false);
  const [isDiscarding, setDiscarding] = useState(false);
  const isUnsaved = useStore(kept.isUnsaved);
  const change: Change = (changed) => {
    const before = kept.draft.value ?? EMPTY_DRAFT;
    const next = changed(before);
    if (next !== before) kept.draft.set(next);
  };
  const check = useChecked(draft, change);
  const stack = draft.name || (check.data?.name ?? '');
  const view = useStack(stack);
  const services = useQuery('service.list', view ? { stack } : null, [view?.revision]).data;
  useEffect(() => setDeployed(meaningOf(services ?? [])), [services]);
  const isProject = check.data?.format === 'compose' && draft.meaning === 'project';
  const base = draft.base?.stack === stack ? draft.base : null;
  const setBase = (next: Base | null): void => change((before) => ({ ...before, base: next }));
  const discard = (): void => kept.draft.set(null);
  if (isReviewing)
    return (
      <Page key="review" title={`Review ${stack}`} crumbs={crumbsOf(id)}>
        <Review
          stack={stack}
          base={base}
          onBase={setBase}
          isPartial={check.data?.format === 'kubernetes'}
          isProject={isProject}
          prepare={(choices) => runJob('plan', { project: { ...draft, name: stack }, ...choices })}
          command={commandOf(draft, stack, isProject)}
          files={draft.sources}
          variables={Object.keys(draft.variables)}
          onBack={() => setReviewing(false)}
          onApplied={discard}
        />
      </Page>
    );
  const isValid = check.data?.problems.every(({ level }) => level !== 'error') === true;
  const actions = (
    <>
      {id === '' && (
        <a class="button" href={href(['follow'])}>
          Deploy from git
        </a>
      )}
      {props.draft === EMPTY_DRAFT ? (
        <a class="button" href={href(['install'])}>
          Install a package
        </a>
      ) : (
        <button type="button" class="button" onClick={() => setDiscarding(true)}>
          Discard
        </button>
      )}
      <button
        type="button"
        class="button primary"
        disabled={!isValid || stack === ''}
        onClick={() => setReviewing(true)}
      >
        Review
      </button>
    </>
  );
  return (
    <Page
      key="edit"
      title={id === '' ? 'Deploy a stack' : `Edit ${id}`}
      crumbs={crumbsOf(id)}
      actions={actions}
    >
      <Conflict stack={stack} view={view} base={base} onAccept={setBase} />
      {view && <Origin view={view} />}
      {draft.warnings.length > 0 && (
        <Notice severity="troubled" title="Warnings of the export">
          <span class="lines">{draft.warnings.join('\n')}</span>
        </Notice>
      )}
      {isUnsaved && (
        <Notice severity="troubled" title="The browser cannot store this draft">
          It is too large, and a reload would lose it.
        </Notice>
      )}
      <Editor
        draft={draft}
        change={change}
        check={check}
        isNew={id === ''}
        isDeployed={deployed !== undefined}
      />
      {isDiscarding && (
        <Confirm
          title="Discard the draft?"
          confirm="Discard"
          onConfirm={discard}
          onClose={() => setDiscarding(false)}
        />
      )}
    </Page>
  );
}

function commandOf({ sources, attachments, profiles }: Draft, stack: string, isProject: boolean): string[] {
  return [
    ...(isProject ? ['up', '--no-build'] : ['stack', 'deploy']),
    ...sources.flatMap(({ file }) => [isProject ? '-f' : '-c', file]),
    ...(isProject || attachmentFor(attachments, ENV_FILE) === undefined ? [] : ['--env-file', ENV_FILE]),
    ...profiles.split(/[\s,]+/).flatMap((profile) => (profile === '' ? [] : ['--profile', profile])),
    ...(isProject ? ['-p', stack] : [stack]),
  ];
}

/** `#/install` installs a package, and `#/install/STACK` changes the options of an installed one. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import {
  failedPrecondition,
  invalidArgument,
  SwarmdError,
  toSwarmdError,
} from '../../../../../base/errors.ts';
import { decodeText } from '../../../../../base/text-file.ts';
import { PACKAGE_BYTES_MAX } from '../../../../../stacks/compose/package/package.ts';
import { STACK_NAME_MAX } from '../../../../../stacks/compose/package/release.ts';
import { call } from '../../../api/client.ts';
import { keptDraft } from '../../../api/drafts.ts';
import { useStore } from '../../../api/store.ts';
import { href } from '../../../app/location.ts';
import { Field } from '../../../ui/form.tsx';
import { Card, Page } from '../../../ui/layout.tsx';
import { Empty, Failure, Notice } from '../../../ui/states.tsx';
import { Confirm } from '../confirm.tsx';
import { Conflict, useStack } from '../conflict.tsx';
import type { Base } from '../editor/draft.ts';
import { DropZone, OpenButton, readFiles } from '../files.tsx';
import { runJob } from '../loader/client.ts';
import type { Choices, Prepared } from '../loader/plan.ts';
import { Review } from '../review/review.tsx';
import { OptionFields } from './form.tsx';
import {
  packageCommand,
  type PackageDraft,
  restoredPackageDraft,
  secretsOf,
  storedPackageDraft,
} from './options.ts';

/** The files of the built-in packages by name, which the bundler fills in. */
declare const CATALOGUE: Readonly<Record<string, string>>;

async function fromFile(files: readonly File[]): Promise<PackageDraft> {
  const [one, other] = await readFiles(files, PACKAGE_BYTES_MAX);
  if (one === undefined || other !== undefined) throw invalidArgument('a package is one file');
  return await fromText(one.file, decodeText(one.content));
}

async function fromText(file: string, text: string): Promise<PackageDraft> {
  const from = await runJob('readPackage', { file, text });
  return { from, name: from.name, values: {}, installed: null, base: null };
}

async function fromCluster(stack: string): Promise<PackageDraft> {
  const { revision, objects } = await call('stack.inspect', { stack });
  // The command line of 0.1.0 reads these configs, and only `package upgrade` keeps them up to date.
  if (objects.configs.some((name) => name.startsWith(`${stack}.revision.`)))
    throw failedPrecondition(`swarmd 0.1.0 installed this package; use: swarmd package upgrade ${stack}`);
  const stored = (await call('stack.revision', { stack, revision })).definition.package;
  if (stored === undefined)
    throw new SwarmdError('NOT_FOUND', `revision ${revision} of ${stack} is not a package`);
  const { values } = stored;
  return {
    from: await runJob('readPackage', stored),
    name: stack,
    values,
    installed: values,
    base: { stack, revision },
  };
}

async function prepare(
  { from: { file, text }, name: stack, values, installed }: PackageDraft,
  choices: Choices,
): Promise<Prepared> {
  if (installed === null && (await call('stack.list', {})).some(({ id }) => id === stack))
    throw new SwarmdError('ALREADY_EXISTS', `a stack ${stack} already exists; choose another name`);
  return await runJob('planPackage', { file, text, values, stack, ...choices });
}

/** A package that was removed meanwhile is installed anew. */
function withBase(draft: PackageDraft, base: Base | null): PackageDraft {
  return { ...draft, base, installed: base === null ? null : draft.installed };
}

export function InstallPage({ id }: { readonly id: string }): JSX.Element {
  const kept = keptDraft(`package/${id}`, { store: storedPackageDraft, restore: restoredPackageDraft }).draft;
  const draft = useStore(kept);
  const [isReviewing, setReviewing] = useState(false);
  const crumbs = [
    ['Stacks', href(['stacks'])] as const,
    ...(id === '' ? [] : [[id, href(['stack', id])] as const]),
  ];
  if (draft === null || !isReviewing)
    return (
      <Page key="form" title={id === '' ? 'Install a package' : `Options of ${id}`} crumbs={crumbs}>
        {draft === null ? (
          <Unopened stack={id} onOpen={(opened) => kept.set(opened)} />
        ) : (
          <Form draft={draft} onChange={(next) => kept.set(next)} onReview={() => setReviewing(true)} />
        )}
      </Page>
    );
  const { from, name, base, installed } = draft;
  return (
    <Page
      key="review"
      title={`Review ${name}`}
      subtitle={`Package ${from.name} ${from.version}`}
      crumbs={crumbs}
    >
      <Review
        isPackage
        stack={name}
        base={base}
        onBase={(next) => kept.set(withBase(draft, next))}
        prepare={(choices) => prepare(draft, choices)}
        command={packageCommand(draft)}
        files={installed === null ? [from] : []}
        variables={secretsOf(draft)}
        onBack={() => setReviewing(false)}
        onApplied={() => kept.set(null)}
      />
    </Page>
  );
}

function Unopened(props: {
  readonly stack: string;
  readonly onOpen: (draft: PackageDraft) => void;
}): JSX.Element {
  const { stack, onOpen } = props;
  const [error, setError] = useState<SwarmdError | null>(null);
  const open = (draft: Promise<PackageDraft>): void =>
    void draft.then(onOpen, (cause: unknown) => setError(toSwarmdError(cause)));
  const openFile = (files: readonly File[]): void => open(fromFile(files));
  return (
    <>
      {error !== null && <Failure error={error} />}
      {stack === '' ? (
        <DropZone onFiles={openFile}>
          <Card>
            <Empty title="Drop a package here">
              <p>
                A package is a compose file with options under <code>x-package</code>.
              </p>
              <div class="deploy-choices">
                <OpenButton onFiles={openFile}>Open a package</OpenButton>
              </div>
              <div class="row deploy-choices" role="group" aria-label="Built-in packages">
                <span class="soft">Built in:</span>
                {Object.entries(CATALOGUE).map(([name, text]) => (
                  <button key={name} type="button" class="button" onClick={() => open(fromText(name, text))}>
                    {name}
                  </button>
                ))}
              </div>
            </Empty>
          </Card>
        </DropZone>
      ) : (
        <Card>
          <Empty title="The options open as a form">
            <p>It shows their values, except for secrets.</p>
            <button
              type="button"
              class="button primary deploy-choices"
              onClick={() => open(fromCluster(stack))}
            >
              Edit
            </button>
          </Empty>
        </Card>
      )}
    </>
  );
}

interface FormProps {
  readonly draft: PackageDraft;
  readonly onChange: (draft: PackageDraft | null) => void;
  readonly onReview: () => void;
}

function Form({ draft, onChange, onReview }: FormProps): JSX.Element {
  const { from, name, values, installed, base } = draft;
  const [isDiscarding, setDiscarding] = useState(false);
  const view = useStack(name);
  const isTaken = installed === null && Boolean(view);
  const submit = (event: Event): void => {
    event.preventDefault();
    onReview();
  };
  const setBase = (next: Base | null): void => onChange(withBase(draft, next));
  return (
    <div class="stack deploy-form">
      {installed !== null && <Conflict stack={name} view={view} base={base} onAccept={setBase} />}
      <Card title={`${from.name} ${from.version}`}>
        <form class="stack" onSubmit={submit}>
          {from.description !== '' && <p class="soft">{from.description}</p>}
          {installed === null && (
            <Field label="Stack name">
              <input
                required
                pattern="[a-zA-Z0-9][\w.\-]*"
                title="Letters, digits, dots, dashes and underscores"
                maxLength={STACK_NAME_MAX}
                value={name}
                onInput={({ currentTarget }) => onChange({ ...draft, name: currentTarget.value })}
              />
            </Field>
          )}
          {isTaken && <Notice severity="troubled" title={`A stack named ${name} already exists`} />}
          <OptionFields
            options={from.options}
            values={values}
            isInstalled={installed !== null}
            onChange={(next) => onChange({ ...draft, values: next })}
          />
          <details>
            <summary>Read {from.file}</summary>
            <pre class="lines deploy-choices">{from.text}</pre>
          </details>
          <div class="row end">
            <button type="button" class="button" onClick={() => setDiscarding(true)}>
              Discard
            </button>
            <button type="submit" class="button primary" disabled={isTaken}>
              Review
            </button>
          </div>
        </form>
      </Card>
      {isDiscarding && (
        <Confirm
          title="Discard the options?"
          confirm="Discard"
          onConfirm={() => onChange(null)}
          onClose={() => setDiscarding(false)}
        />
      )}
    </div>
  );
}

/** The files of a draft, checked while they are typed. */
import { X } from 'lucide-preact';
import type { JSX } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { deepEqual } from '../../../../../base/deep-equal.ts';
import { type SwarmdError, toSwarmdError } from '../../../../../base/errors.ts';
import { SENT_BYTES_MAX } from '../../../../../model/stack/bundle.ts';
import { live, type Query, useRead } from '../../../api/query.ts';
import { useStore } from '../../../api/store.ts';
import { Choice, Field } from '../../../ui/form.tsx';
import { Card } from '../../../ui/layout.tsx';
import { Failure } from '../../../ui/states.tsx';
import { Badge } from '../../../ui/status.tsx';
import { Confirm } from '../confirm.tsx';
import { DropZone, OpenButton, readFiles, readDirectory } from '../files.tsx';
import { runJob } from '../loader/client.ts';
import type { Problem } from '../loader/problems.ts';
import type { Checked } from '../loader/project.ts';
import { Code } from './code.tsx';
import {
  type Attachment,
  type Draft,
  withFilesAt,
  withFilled,
  withOpened,
  withPlacedAttachments,
} from './draft.ts';
import { Files, Problems, Variables } from './panels.tsx';

/** Twice the largest stack file, for UTF-16. The loaders state the exact limits. */
const FILE_BYTES_MAX = 8 * 2 ** 20;
const TYPING_PAUSE_MS = 200;
const FORMATS = {
  project: 'Compose project',
  swarm: 'Swarm stack',
  kubernetes: 'Kubernetes',
  marathon: 'Marathon',
} as const;
const NONE: readonly never[] = [];

export type Change = (change: (draft: Draft) => Draft) => void;

/** Null for blank text. */
export function useChecked(draft: Draft, change: Change): Query<Checked | null> {
  const { name, sources, attachments, variables, profiles, meaning } = draft;
  const [isManifest, setManifest] = useState(false);
  // Of the facts, only `isUpgrade` and the stack's own ports depend on the name. The review reads them again.
  const facts = useRead(isManifest ? 'facts' : null, () => runJob('facts', name)).data;
  const isBlank = sources.every(({ text }) => !/\S/.test(text));
  const [query, setQuery] = useState<Query<Checked | null>>({ data: undefined, error: null });
  const running = useRef<Promise<void>>(Promise.resolve());
  const { epoch } = useStore(live);
  useEffect(() => {
    let isLatest = true;
    // One check runs at a time, and only the latest text waits for it.
    const check = async (): Promise<void> => {
      if (!isLatest) return;
      try {
        setQuery({ data: isBlank ? null : await runJob('check', { project: draft, facts }), error: null });
      } catch (error) {
        setQuery(({ data }) => ({ data, error: toSwarmdError(error) }));
      }
    };
    const timer = setTimeout(() => (running.current = running.current.then(check)), TYPING_PAUSE_MS);
    return () => {
      isLatest = false;
      clearTimeout(timer);
    };
  }, [name, sources, attachments, variables, profiles, meaning, facts, epoch]);
  useEffect(() => {
    if (!query.data || isBlank) return;
    const { format, files, binds, plain } = query.data;
    if (format !== 'compose') setManifest(true);
    change((before) => {
      const known = plain === null || deepEqual(plain, before.plain) ? before : { ...before, plain };
      return withFilled(withPlacedAttachments(known, [...files, ...binds]), binds);
    });
  }, [query.data]);
  return query;
}

interface EditorProps {
  readonly draft: Draft;
  readonly change: Change;
  readonly check: Query<Checked | null>;
  readonly isNew: boolean;
  /** The stack has services, so it keeps its meaning. */
  readonly isDeployed: boolean;
}

export function Editor({ draft, change, check, isNew, isDeployed }: EditorProps): JSX.Element {
  const [chosen, setChosen] = useState('');
  const [jump, setJump] = useState<Problem | null>(null);
  const [failure, setFailure] = useState<SwarmdError | null>(null);
  const [isClosing, setClosing] = useState(false);
  const checked = check.data ?? null;
  const names = draft.sources.map(({ file }) => file);
  const { file = '', text = '' } = draft.sources.find((one) => one.file === chosen) ?? draft.sources[0] ?? {};
  const wanted = checked?.files ?? NONE;
  const binds = checked?.binds ?? NONE;
  const open = (reading: Promise<Attachment[]>, add: (before: Draft, read: Attachment[]) => Draft): void => {
    setFailure(null);
    reading.then(
      (read) => {
        change((before) => add(before, read));
        // The editor shows a replaced text as a change that can be undone.
        setChosen(read.find((one) => names.includes(one.file))?.file ?? chosen);
      },
      (error: unknown) => setFailure(toSwarmdError(error)),
    );
  };
  const openAny = (files: readonly File[]): void =>
    open(readFiles(files, FILE_BYTES_MAX), (before, read) => withOpened(before, read, [...wanted, ...binds]));
  const attach = (path: string, files: readonly File[], isDirectory: boolean): void =>
    open(isDirectory ? readDirectory(files) : readFiles(files, SENT_BYTES_MAX), (before, read) =>
      withFilesAt(before, path, isDirectory ? read : read.map((one) => ({ ...one, file: '' }))),
    );
  const setText = (next: string): void =>
    change((before) => ({
      ...before,
      sources: before.sources.map((one) => (one.file === file ? { file, text: next } : one)),
    }));
  const close = (): void =>
    change((before) => ({ ...before, sources: before.sources.filter((one) => one.file !== file) }));
  const setting = (key: 'name' | 'profiles', placeholder: string): JSX.Element => (
    <input
      value={draft[key]}
      placeholder={placeholder}
      autocapitalize="off"
      spellcheck={false}
      onInput={({ currentTarget: { value } }) => change((before) => ({ ...before, [key]: value }))}
    />
  );
  const error = failure ?? check.error;
  return (
    <DropZone onFiles={openAny}>
      <div class="deploy-columns">
        <div class="card">
          <div class="deploy-files">
            {names.length === 1 ? (
              <code>{file}</code>
            ) : (
              <>
                <Choice
                  label="Files"
                  options={names.map((one) => [one, one])}
                  value={file}
                  onChange={setChosen}
                />
                <button
                  type="button"
                  class="icon-button"
                  aria-label={`Remove ${file}`}
                  onClick={() => setClosing(true)}
                >
                  <X aria-hidden="true" />
                </button>
              </>
            )}
            {checked !== null && (
              <Badge>{FORMATS[checked.format === 'compose' ? draft.meaning : checked.format]}</Badge>
            )}
            <span class="spacer" />
            <OpenButton isMultiple onFiles={openAny}>
              Open files
            </OpenButton>
          </div>
          <Code file={file} text={text} onChange={setText} problems={checked?.problems ?? NONE} jump={jump} />
        </div>
        <div class="stack">
          {error !== null && <Failure error={error} />}
          {(isNew || checked?.hasProfiles === true) && (
            <Card>
              <div class="stack">
                {isNew && <Field label="Stack name">{setting('name', checked?.name || 'required')}</Field>}
                {isNew && !isDeployed && checked?.format === 'compose' && (
                  <div class="field">
                    <div>
                      <Choice
                        label="Meaning"
                        options={(['project', 'swarm'] as const).map((one) => [one, FORMATS[one]])}
                        value={draft.meaning}
                        onChange={(meaning) => change((before) => ({ ...before, meaning }))}
                      />
                    </div>
                    <small class="soft">
                      The file is read as by swarmd {draft.meaning === 'project' ? 'up' : 'stack deploy'}.
                    </small>
                  </div>
                )}
                {checked?.hasProfiles === true && (
                  <Field label="Profiles" hint="Separated by commas; * is all of them.">
                    {setting('profiles', 'none')}
                  </Field>
                )}
              </div>
            </Card>
          )}
          {checked !== null && (
            <Problems
              problems={checked.problems}
              files={names}
              onJump={(problem) => {
                setChosen(problem.file);
                setJump({ ...problem });
              }}
            />
          )}
          <Variables draft={draft} change={change} wanted={checked?.variables ?? NONE} />
          <Files draft={draft} change={change} wanted={wanted} binds={binds} onAttach={attach} />
        </div>
      </div>
      {isClosing && (
        <Confirm
          title={`Remove ${file} from the draft?`}
          confirm="Remove"
          onConfirm={close}
          onClose={() => setClosing(false)}
        />
      )}
    </DropZone>
  );
}

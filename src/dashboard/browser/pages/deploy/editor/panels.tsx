/** The cards beside the editor: problems, and what the text asks for. */
import { X } from 'lucide-preact';
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { counted } from '../../../../../base/counted.ts';
import { Field } from '../../../ui/form.tsx';
import { bytesText } from '../../../ui/format.ts';
import { Card } from '../../../ui/layout.tsx';
import { Status } from '../../../ui/status.tsx';
import { OpenButton } from '../files.tsx';
import type { Problem } from '../loader/problems.ts';
import { attachmentFor, attachmentsIn, type Draft, ENV_FILE, withFilesAt } from './draft.ts';

const PROBLEMS_SHOWN = 100;
const SEVERITIES = { error: 'broken', warning: 'troubled', info: 'notice' } as const;

interface ProblemsProps {
  readonly problems: readonly Problem[];
  /** The files that the editor has. */
  readonly files: readonly string[];
  readonly onJump: (problem: Problem) => void;
}

export function Problems({ problems, files, onJump }: ProblemsProps): JSX.Element {
  const groups = (['error', 'warning', 'info'] as const).map((level) =>
    problems.filter((one) => one.level === level),
  );
  const counts = ['error', 'warning', 'note'].flatMap((noun, at) => {
    const count = groups[at]?.length ?? 0;
    return count === 0 ? [] : counted(count, noun);
  });
  const summary = (
    <span class="soft" role="status">
      {counts.join(', ') || <Status severity="fine">none</Status>}
    </span>
  );
  return (
    <Card title="Problems" actions={summary} flush>
      <ul class="deploy-problems">
        {groups
          .flat()
          .slice(0, PROBLEMS_SHOWN)
          .map((problem) => {
            const { level, file, line, message } = problem;
            const place = files.length === 1 && file === files[0] ? `Line ${line}` : `${file}:${line}`;
            const content = (
              <Status severity={SEVERITIES[level]}>
                <span>
                  <span class="visually-hidden">{level}: </span>
                  {file !== '' && <strong>{place} </strong>}
                  {message}
                </span>
              </Status>
            );
            return (
              <li>
                {files.includes(file) ? (
                  <button type="button" onClick={() => onJump(problem)}>
                    {content}
                  </button>
                ) : (
                  <div>{content}</div>
                )}
              </li>
            );
          })}
      </ul>
    </Card>
  );
}

interface InputsProps {
  readonly draft: Draft;
  readonly change: (change: (draft: Draft) => Draft) => void;
  /** What the text asks for. */
  readonly wanted: readonly string[];
}

export function Variables({ draft, change, wanted }: InputsProps): JSX.Element | null {
  const [isRevealed, setRevealed] = useState(false);
  const names = [...new Set([...wanted, ...Object.keys(draft.variables)])].sort();
  if (names.length === 0) return null;
  const values = new Map(Object.entries(draft.variables));
  const set = (name: string, value: string): void =>
    change((before) => {
      const { [name]: _, ...others } = before.variables;
      return { ...before, variables: value === '' ? others : { ...others, [name]: value } };
    });
  const reveal = (
    <button type="button" class="button" onClick={() => setRevealed(!isRevealed)}>
      {isRevealed ? 'Hide' : 'Show'} values
    </button>
  );
  return (
    <Card title="Variables" actions={reveal}>
      <div class="stack">
        {names.map((name) => (
          <Field key={name} label={name}>
            <input
              {...(isRevealed ? { type: 'text' } : { type: 'password' })}
              autocomplete="new-password"
              placeholder={attachmentFor(draft.attachments, ENV_FILE) ? `as in ${ENV_FILE}` : 'not set'}
              value={values.get(name) ?? ''}
              onInput={({ currentTarget }) => set(name, currentTarget.value)}
            />
          </Field>
        ))}
      </div>
    </Card>
  );
}

interface FilesProps extends InputsProps {
  readonly binds: readonly string[];
  readonly onAttach: (path: string, files: readonly File[], isDirectory: boolean) => void;
}

/** To the planner, a directory with only this file is empty. */
const PLACEHOLDER = { file: '.keep', content: new Uint8Array() };

export function Files({ draft, change, wanted, binds, onAttach }: FilesProps): JSX.Element | null {
  const { attachments, filled } = draft;
  // While the text has an error, its binds are unknown.
  const folders = [...binds, ...filled.filter((path) => attachmentsIn(attachments, path).length > 0)];
  const inFolders = new Set(folders.flatMap((path) => attachmentsIn(attachments, path)));
  const others = attachments.flatMap((one) => (inFolders.has(one) ? [] : one.file));
  const paths = [...new Set([...wanted, ...folders, ...others])].sort();
  if (paths.length === 0) return null;
  const choices = (path: string): JSX.Element => (
    <span class="row">
      {path !== '.' && (
        <OpenButton label={`Choose the file ${path}`} onFiles={(files) => onAttach(path, files, false)}>
          File
        </OpenButton>
      )}
      {binds.includes(path) && (
        <>
          <OpenButton
            isDirectory
            label={`Choose the folder ${path}`}
            onFiles={(files) => onAttach(path, files, true)}
          >
            Folder
          </OpenButton>
          <button
            type="button"
            class="button"
            aria-label={`Leave ${path} empty`}
            onClick={() => change((before) => withFilesAt(before, path, [PLACEHOLDER]))}
          >
            Empty
          </button>
        </>
      )}
    </span>
  );
  return (
    <Card title="Files">
      <div class="stack">
        {paths.map((path) => {
          const found = attachmentsIn(attachments, path);
          const bytes = found.reduce((sum, { content }) => sum + content.length, 0);
          const count = found[0]?.file === path ? '' : `${counted(found.length, 'file')}, `;
          return (
            <div class="row" key={path}>
              <code class="spacer deploy-path">{path}</code>
              {found.length === 0 ? (
                choices(path)
              ) : (
                <>
                  <span class="soft small">{bytes === 0 ? 'empty' : count + bytesText(bytes)}</span>
                  <button
                    type="button"
                    class="icon-button"
                    aria-label={`Remove ${path}`}
                    onClick={() => change((before) => withFilesAt(before, path, []))}
                  >
                    <X aria-hidden="true" />
                  </button>
                </>
              )}
            </div>
          );
        })}
        {binds.length > 0 && <small class="soft">A directory that a service fills needs no files.</small>}
      </div>
    </Card>
  );
}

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
import { attachmentFor, type Draft, ENV_FILE } from './draft.ts';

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

export function Files(
  props: InputsProps & { readonly onAttach: (path: string, files: readonly File[]) => void },
): JSX.Element | null {
  const { draft, change, wanted, onAttach } = props;
  const paths = [...new Set([...wanted, ...draft.attachments.map(({ file }) => file)])].sort();
  if (paths.length === 0) return null;
  const remove = (path: string): void =>
    change((before) => ({ ...before, attachments: before.attachments.filter(({ file }) => file !== path) }));
  return (
    <Card title="Files">
      <div class="stack">
        {paths.map((path) => {
          const found = attachmentFor(draft.attachments, path);
          return (
            <div class="row" key={path}>
              <code class="spacer deploy-path">{path}</code>
              {found === undefined ? (
                <OpenButton label={`Choose ${path}`} onFiles={(files) => onAttach(path, files)}>
                  Choose
                </OpenButton>
              ) : (
                <>
                  <span class="soft small">{bytesText(found.content.length)}</span>
                  <button
                    type="button"
                    class="icon-button"
                    aria-label={`Remove ${path}`}
                    onClick={() => remove(path)}
                  >
                    <X aria-hidden="true" />
                  </button>
                </>
              )}
            </div>
          );
        })}
      </div>
    </Card>
  );
}

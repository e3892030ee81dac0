/** The variables and secret files that a stack keeps beside its repository. No value is read back or stored. */
import { X } from 'lucide-preact';
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { failedPrecondition, type SwarmdError, toSwarmdError } from '../../../../base/errors.ts';
import { type ValueNames, VALUES_BYTES_MAX, type ValuesChange } from '../../../../model/follow/values.ts';
import { call } from '../../api/client.ts';
import { useQuery, useTopic } from '../../api/query.ts';
import { ActionButton, ActionDialog } from '../../ui/dialog.tsx';
import { Check, Field } from '../../ui/form.tsx';
import { bytesText } from '../../ui/format.ts';
import { Card, Facts } from '../../ui/layout.tsx';
import { Failure, Loaded } from '../../ui/states.tsx';
import { toast } from '../../ui/toast.tsx';
import { OpenButton, readFiles } from '../deploy/files.tsx';
import { runJob } from '../deploy/loader/client.ts';
import { showCommits } from './commits.tsx';
import { changeOf, NO_CHANGE, valueFlags, type ValuesForm } from './request.ts';

export async function readValues(form: ValuesForm): Promise<ValuesChange> {
  return changeOf(form, form.text.trim() === '' ? {} : await runJob('variables', form.text));
}

interface FieldsProps {
  readonly form: ValuesForm;
  readonly change: (change: (form: ValuesForm) => ValuesForm) => void;
}

export function ValueFields({ form, change }: FieldsProps): JSX.Element {
  const [failure, setFailure] = useState<SwarmdError | null>(null);
  const setFiles = (files: ValuesForm['files']): void => change((before) => ({ ...before, files }));
  const add = (chosen: readonly File[]): void => {
    setFailure(null);
    readFiles(chosen, VALUES_BYTES_MAX).then(
      (read) => change((before) => ({ ...before, files: [...before.files, ...read] })),
      (error: unknown) => setFailure(toSwarmdError(error)),
    );
  };
  return (
    <>
      <Field label="Variables" hint="As in a .env file. The stack keeps them for every commit.">
        <textarea
          class="mono"
          rows={3}
          autocomplete="off"
          spellcheck={false}
          placeholder="NAME=value"
          value={form.text}
          onInput={({ currentTarget: { value: text } }) => change((before) => ({ ...before, text }))}
        />
      </Field>
      <div class="field">
        {form.files.length > 0 && <span>Secret files, by their paths from the repository's root</span>}
        {form.files.map(({ file, content }, at) => (
          <div class="row">
            <input
              required
              class="mono follow-path"
              aria-label={`Path of secret file ${at + 1}`}
              spellcheck={false}
              value={file}
              onInput={({ currentTarget }) =>
                setFiles(form.files.with(at, { file: currentTarget.value, content }))
              }
            />
            <span class="soft small">{bytesText(content.length)}</span>
            <button
              type="button"
              class="icon-button"
              aria-label={`Do not add ${file}`}
              onClick={() => setFiles(form.files.toSpliced(at, 1))}
            >
              <X aria-hidden="true" />
            </button>
          </div>
        ))}
        <div class="row">
          <OpenButton isMultiple onFiles={add}>
            Add secret files
          </OpenButton>
        </div>
      </div>
      {failure !== null && <Failure error={failure} />}
    </>
  );
}

function ValuesDialog(props: {
  readonly stack: string;
  readonly names: ValueNames;
  readonly onClose: () => void;
}): JSX.Element {
  const { stack, names, onClose } = props;
  const [form, setForm] = useState(NO_CHANGE);
  const [isUndone, setUndone] = useState(false);
  const [redeploy, setRedeploy] = useState(false);
  const flags = valueFlags(form);
  const apply = async (): Promise<void> => {
    await call('source.setValues', { stack, values: await readValues(form), redeploy }).catch(
      (error: unknown) => {
        if (toSwarmdError(error).details['reason'] !== 'undone') throw error;
        setUndone(true);
        throw failedPrecondition('the latest commit was undone; push a fix first, or choose Redeploy');
      },
    );
    await call('source.sync', { stack, force: false, detach: true }).catch((error: unknown) =>
      toast('The values are saved, but not deployed yet', [toSwarmdError(error).message]),
    );
    showCommits(stack);
  };
  const removal = (kind: keyof ValueNames, name: string): JSX.Element => {
    const { removed } = form;
    const isRemoved = removed[kind].includes(name);
    const next = isRemoved ? removed[kind].filter((one) => one !== name) : [...removed[kind], name];
    return (
      <label class="row">
        <input
          type="checkbox"
          checked={isRemoved}
          onChange={() => setForm({ ...form, removed: { ...removed, [kind]: next } })}
        />
        Remove <code class="deploy-path">{name}</code>
      </label>
    );
  };
  return (
    <ActionDialog
      title={`Change the values of ${stack}`}
      command={['stack', 'values', stack, ...flags, ...(redeploy ? ['--redeploy'] : [])]}
      confirm="Save and deploy"
      apply={flags.length > 0 ? apply : null}
      onClose={onClose}
    >
      <p>
        The latest commit is deployed again, or after a rollback the commit that runs. Values that you do not
        name stay as they are.
      </p>
      <ValueFields form={form} change={setForm} />
      <div>
        {(['variables', 'files'] as const).map((kind) => names[kind].map((name) => removal(kind, name)))}
      </div>
      {isUndone && (
        <Check label="Redeploy" value={redeploy} onChange={setRedeploy}>
          Deploy the undone commit again, with its migrations.
        </Check>
      )}
    </ActionDialog>
  );
}

export function ValuesCard({ stack }: { readonly stack: string }): JSX.Element {
  const query = useQuery('source.values', { stack }, [useTopic('secret'), useTopic('stack')]);
  const names = query.data;
  const change = names && (
    <ActionButton label="Change values" needs="source.setValues">
      {(close) => <ValuesDialog stack={stack} names={names} onClose={close} />}
    </ActionButton>
  );
  return (
    <Card title="Values outside git" actions={change}>
      <Loaded query={query}>
        {({ variables, files }) => (
          <Facts
            facts={[
              ['Variables', variables.join(', ') || 'none'],
              ['Secret files', files.join('\n') || 'none'],
            ]}
          />
        )}
      </Loaded>
    </Card>
  );
}

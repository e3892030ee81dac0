/** The dialog that creates a config or a secret. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { STACK_LABEL } from '../../../../model/meta.ts';
import { useOnce } from '../../api/actions.ts';
import { call } from '../../api/client.ts';
import { session } from '../../api/session.ts';
import { useStore } from '../../api/store.ts';
import { ActionDialog } from '../../ui/dialog.tsx';
import { Choice, Field } from '../../ui/form.tsx';
import { Notice } from '../../ui/states.tsx';
import { toast } from '../../ui/toast.tsx';
import { base64Of, creationCommand, type FileKind, sizeProblem } from './content.ts';

export function CreateDialog({
  kind,
  onCreated,
  onClose,
}: {
  readonly kind: FileKind;
  readonly onCreated?: (name: string) => void;
  readonly onClose: () => void;
}): JSX.Element {
  const patterns = useStore(session).caller?.stacks ?? null;
  const [name, setName] = useState('');
  const [stack, setStack] = useState(patterns?.find((pattern) => !pattern.includes('*')) ?? '');
  const [source, setSource] = useState<'text' | 'file'>('text');
  const [text, setText] = useState('');
  const [file, setFile] = useState<File | undefined>(undefined);
  const content = source === 'text' ? new Blob([text]) : (file ?? new Blob());
  const problem = sizeProblem(kind, content.size);
  const once = useOnce(JSON.stringify([name, stack, source, text, file?.name, file?.lastModified]));
  const apply = async (): Promise<void> => {
    const data = base64Of(new Uint8Array(await content.arrayBuffer()));
    await call(`${kind}.create`, {
      spec: { name, labels: stack === '' ? {} : { [STACK_LABEL]: stack }, data },
      once,
    });
    toast(`Created ${name}`);
    onCreated?.(name);
  };
  const choose = (next: 'text' | 'file'): void => {
    setSource(next);
    if (next !== source) setFile(undefined);
  };
  const isReady = name !== '' && content.size > 0 && problem === null;
  return (
    <ActionDialog
      title={`Create a ${kind}`}
      command={creationCommand(kind, name, stack, file?.name)}
      confirm="Create"
      apply={isReady ? apply : null}
      onClose={onClose}
    >
      <Field
        label="Name"
        hint={patterns === null ? undefined : `Begin it with the stack's name: ${stack || 'STACK'}_`}
      >
        <input
          required
          autocomplete="off"
          value={name}
          onInput={({ currentTarget }) => setName(currentTarget.value.trim())}
        />
      </Field>
      <Field label={patterns === null ? 'Stack (optional)' : 'Stack'} hint="It is removed with that stack.">
        <input
          required={patterns !== null}
          autocomplete="off"
          value={stack}
          onInput={({ currentTarget }) => setStack(currentTarget.value.trim())}
        />
      </Field>
      <div>
        <Choice
          label="Source"
          options={[
            ['text', 'Enter text'],
            ['file', 'Upload a file'],
          ]}
          value={source}
          onChange={choose}
        />
      </div>
      {source === 'text' ? (
        <Field label="Content">
          <textarea
            class="mono"
            rows={6}
            autocomplete="off"
            spellcheck={false}
            value={text}
            onInput={({ currentTarget }) => setText(currentTarget.value)}
          />
        </Field>
      ) : (
        <Field label="File">
          <input type="file" onChange={({ currentTarget }) => setFile(currentTarget.files?.[0])} />
        </Field>
      )}
      {problem !== null && (
        <Notice severity="broken" title="The content is too large">
          {problem}
        </Notice>
      )}
      {file?.size === 0 && <Notice severity="broken" title="The file is empty" />}
      <p class="soft">
        No task is affected. The content cannot be changed later
        {kind === 'secret' && ', and is never shown again'}.
      </p>
    </ActionDialog>
  );
}

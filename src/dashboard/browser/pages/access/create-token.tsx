/** The dialog that creates a token, and then shows it once. */
import type { JSX } from 'preact';
import { useRef, useState } from 'preact/hooks';
import { toSwarmdError } from '../../../../base/errors.ts';
import { type Role, roles } from '../../../../model/access/caller.ts';
import type { ApiParams, ApiResult } from '../../../../model/api.ts';
import { useOnce } from '../../api/actions.ts';
import { call } from '../../api/client.ts';
import { Copyable } from '../../ui/command.tsx';
import { ActionDialog, Dialog } from '../../ui/dialog.tsx';
import { Field } from '../../ui/form.tsx';
import { Notice } from '../../ui/states.tsx';
import { isScopable, type TokenForm, tokenRequest } from './token-form.ts';

const POWERS: Readonly<Record<Role, string>> = {
  viewer: 'Reads state, logs and charts, but no secret or environment value.',
  deployer: 'Deploys, changes and removes its stacks, and opens terminals in their tasks.',
  operator: 'Does that for all stacks, and drains and labels nodes.',
  admin: 'Does everything, and is root on every node.',
};
const LIFETIMES = [
  [1, 'In a day'],
  [7, 'In 7 days'],
  [30, 'In 30 days'],
  [90, 'In 90 days'],
  [365, 'In a year'],
  [0, 'Never'],
] as const;

/** If a repeated call finds that the response with the token was lost, replaces that token. */
async function createToken(
  params: ApiParams<'identity.create'>,
  once: string,
): Promise<ApiResult<'identity.create'>> {
  try {
    return await call('identity.create', { ...params, once });
  } catch (error) {
    const ref = toSwarmdError(error).details['lostIdentity'];
    if (typeof ref !== 'string') throw error;
    await call('identity.remove', { ref, force: true });
    return await call('identity.create', params);
  }
}

export function CreateTokenDialog({ onClose }: { readonly onClose: () => void }): JSX.Element {
  const [form, setForm] = useState<TokenForm>({ name: '', role: 'viewer', stacks: '', days: 90 });
  const [created, setCreated] = useState<ApiResult<'identity.create'> | null>(null);
  // The form closes itself on success, and the token must then stay on screen.
  const isCreated = useRef(false);
  const { params, command } = tokenRequest(form);
  const once = useOnce(form);
  const change = (part: Partial<TokenForm>): void => setForm({ ...form, ...part });
  const apply = async (): Promise<void> => {
    setCreated(await createToken(params, once));
    isCreated.current = true;
  };
  if (created !== null)
    return (
      <Dialog title={`Token ${params.name}`} onClose={onClose}>
        <Notice severity="troubled" title="Copy it now">
          It is shown only once. The cluster keeps only its hash.
        </Notice>
        <Copyable text={created.token} label="the token" />
        {created.warnings?.map((text) => (
          <Notice severity="troubled" title="Its stacks reach further">
            {text}
          </Notice>
        ))}
        <p class="soft">
          Enter it on the sign-in page, or set <code>SWARMD_TOKEN</code> for the command line.
        </p>
        <div class="row end">
          <button type="button" class="button primary" onClick={onClose}>
            Done
          </button>
        </div>
      </Dialog>
    );
  const isDeployer = form.role === 'deployer';
  const isReady = params.name !== '' && (!isDeployer || params.stacks !== undefined);
  return (
    <ActionDialog
      title="Create a token"
      command={command}
      confirm="Create"
      apply={isReady ? apply : null}
      onClose={() => isCreated.current || onClose()}
    >
      <Field label="Name" hint="It appears in the audit log.">
        <input
          required
          autocomplete="off"
          value={form.name}
          onInput={({ currentTarget }) => change({ name: currentTarget.value })}
        />
      </Field>
      <Field label="Role" hint={POWERS[form.role]}>
        <select
          value={form.role}
          onChange={({ currentTarget }) => change({ role: currentTarget.value as Role })}
        >
          {roles.map((role) => (
            <option value={role}>{role}</option>
          ))}
        </select>
      </Field>
      {isScopable(form.role) && (
        <Field
          label="Stacks"
          hint={`Names or patterns, such as shop, team-*. ${isDeployer ? 'A deployer needs at least one.' : 'Leave it empty for all.'}`}
        >
          <input
            required={isDeployer}
            autocomplete="off"
            value={form.stacks}
            onInput={({ currentTarget }) => change({ stacks: currentTarget.value })}
          />
        </Field>
      )}
      <Field label="Expires">
        <select
          value={form.days}
          onChange={({ currentTarget }) => change({ days: Number(currentTarget.value) })}
        >
          {LIFETIMES.map(([days, title]) => (
            <option value={days}>{title}</option>
          ))}
        </select>
      </Field>
    </ActionDialog>
  );
}

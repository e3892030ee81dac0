/** `#/follow`: makes a stack follow a repository, as `up --follow` does. */
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { type SwarmdError, toSwarmdError } from '../../../../base/errors.ts';
import { call } from '../../api/client.ts';
import { href } from '../../app/location.ts';
import { Command } from '../../ui/command.tsx';
import { useMayChange } from '../../ui/dialog.tsx';
import { Check, Field } from '../../ui/form.tsx';
import { Card, Page } from '../../ui/layout.tsx';
import { Link } from '../../ui/links.tsx';
import { Failure, Notice } from '../../ui/states.tsx';
import { toast } from '../../ui/toast.tsx';
import { CreateDialog } from '../resources/create.tsx';
import { showCommits } from './commits.tsx';
import { EMPTY_FORM, followCommand, type FollowForm, NO_CHANGE, specOf } from './request.ts';
import { readValues, ValueFields } from './values.tsx';

type TextKey = Exclude<keyof FollowForm, 'allowForcePush' | 'backup' | 'traefikLabels' | 'acceptChanges'>;

export function FollowPage(): JSX.Element {
  const [form, setForm] = useState(EMPTY_FORM);
  const [given, setGiven] = useState(NO_CHANGE);
  const [state, setState] = useState<SwarmdError | 'busy' | null>(null);
  const [existing, setExisting] = useState('');
  const [isCreating, setCreating] = useState(false);
  const isReady = useMayChange('source.follow') && state !== 'busy' && form.url.trim() !== '';
  const set = (change: Partial<FollowForm>): void => {
    setForm((before) => ({ ...before, ...change, acceptChanges: false }));
    setExisting('');
  };
  /** @param replaced the existing stack that the person has agreed to deploy over. */
  const follow = async (replaced = ''): Promise<void> => {
    setState('busy');
    try {
      const [spec, values] = [specOf(form), await readValues(given)];
      const stack = replaced || form.name.trim() || (await call('source.name', { spec, values }));
      if (replaced === '' && (await isInUse(stack))) setExisting(stack);
      else {
        const { changes } = await call('source.follow', { stack, spec, values, dryRun: false });
        if (changes.warnings.length > 0) toast(`Stack ${stack} follows its repository`, changes.warnings);
        showCommits(stack);
      }
      setState(null);
    } catch (error) {
      setState(toSwarmdError(error));
    }
  };
  const submit = (event: Event): void => {
    event.preventDefault();
    if (isReady) void follow();
  };
  const input = (key: TextKey, placeholder: string): JSX.Element => (
    <input
      value={form[key]}
      placeholder={placeholder}
      autocapitalize="off"
      autocomplete="off"
      spellcheck={false}
      onInput={({ currentTarget }) => set({ [key]: currentTarget.value })}
    />
  );
  const credentialsHint = (
    <>
      The name of a secret with a token or USER:PASSWORD; for ssh, with a private key and known hosts.{' '}
      <button type="button" class="link-button" onClick={() => setCreating(true)}>
        Create a secret
      </button>
    </>
  );
  return (
    <Page
      title="Deploy from git"
      subtitle="The cluster builds and deploys each new commit of a Compose project."
      crumbs={[['Stacks', href(['stacks'])]]}
    >
      <form class="deploy-form" onSubmit={submit}>
        <Card>
          <div class="stack">
            <Field label="Repository URL">{input('url', 'https://git.example.com/team/shop.git')}</Field>
            <Field label="Stack name">{input('name', "the project's name")}</Field>
            <ValueFields form={given} change={setGiven} />
            <details class="follow-options">
              <summary>Credentials, branch and other options</summary>
              <div class="stack">
                <Field label="Credentials" hint={credentialsHint}>
                  {input('credentials', 'none')}
                </Field>
                <Field label="Branch">{input('branch', 'the default branch')}</Field>
                <Field label="Tag" hint="In place of a branch. v* follows the newest release.">
                  {input('tag', 'none')}
                </Field>
                <Check
                  label="Forced pushes"
                  value={form.allowForcePush}
                  onChange={(allowForcePush) => set({ allowForcePush })}
                >
                  Deploy a commit even if a forced push has rewritten the history.
                </Check>
                <Field label="Compose files" hint="Paths from the repository's root, separated by commas.">
                  {input('files', 'compose.yaml and its override file')}
                </Field>
                <Field label="Profiles">{input('profiles', 'none')}</Field>
                <Check label="Back up first" value={form.backup} onChange={(backup) => set({ backup })}>
                  Back up the project's data before each commit is deployed.
                </Check>
                <Check
                  label="Traefik labels"
                  value={form.traefikLabels}
                  onChange={(traefikLabels) => set({ traefikLabels })}
                >
                  Turn Traefik's labels into routes.
                </Check>
              </div>
            </details>
            <div class="field">
              <span>Equivalent command</span>
              <Command args={followCommand(form, given)} />
            </div>
            {state !== null && state !== 'busy' && <Failure error={state} />}
            {existing !== '' && (
              <Notice severity="troubled" title={`A stack named ${existing} already exists`}>
                <p>
                  Choose another name, or deploy this repository over <Link kind="stack" name={existing} />.
                </p>
                <Check
                  label="Accept changes"
                  value={form.acceptChanges}
                  onChange={(acceptChanges) => setForm({ ...form, acceptChanges })}
                >
                  Deploy even if running services get other variables or secrets.
                </Check>
                <button
                  type="button"
                  class="button deploy-choices"
                  disabled={!isReady}
                  onClick={() => void follow(existing)}
                >
                  Deploy over {existing}
                </button>
              </Notice>
            )}
            <div class="row end">
              <button type="submit" class="button primary" disabled={!isReady || existing !== ''}>
                {state === 'busy' ? 'Fetching…' : 'Deploy'}
              </button>
            </div>
          </div>
        </Card>
      </form>
      {isCreating && (
        <CreateDialog
          kind="secret"
          onCreated={(credentials) => set({ credentials })}
          onClose={() => setCreating(false)}
        />
      )}
    </Page>
  );
}

/** A stack that has only the secret with its credentials loses nothing. */
async function isInUse(stack: string): Promise<boolean> {
  const view = (await call('stack.list', {})).find(({ id }) => id === stack);
  return (
    view !== undefined && (view.source !== undefined || view.revision + view.objects.services.length > 0)
  );
}

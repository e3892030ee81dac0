/** The lists and pages of configs and secrets. */
import { Download, Eye } from 'lucide-preact';
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { includesRole, isInScope } from '../../../../model/access/caller.ts';
import { STACK_LABEL } from '../../../../model/meta.ts';
import type { Config, Secret } from '../../../../model/objects.ts';
import { call } from '../../api/client.ts';
import { type Query, useQuery, useRead, useTopic } from '../../api/query.ts';
import { session } from '../../api/session.ts';
import { useStore } from '../../api/store.ts';
import { ActionButton } from '../../ui/dialog.tsx';
import { download } from '../../ui/download.ts';
import { bytesText } from '../../ui/format.ts';
import { Card, type Fact } from '../../ui/layout.tsx';
import { Empty, Loaded } from '../../ui/states.tsx';
import { bytesOf, type FileKind, textOf } from './content.ts';
import { CreateDialog } from './create.tsx';
import { ResourceList, ResourcePage } from './objects.tsx';

/** Characters. */
const SHOWN_MAX = 100_000;

function useConfigs(): Query<readonly Config[]> {
  return useQuery('config.list', { stack: null, data: false }, [useTopic('config')]);
}

function useSecrets(): Query<readonly Secret[]> {
  return useQuery('secret.list', { stack: null }, [useTopic('secret')]);
}

function CreateButton({ kind }: { readonly kind: FileKind }): JSX.Element {
  return (
    <ActionButton label={`Create ${kind}`} needs={`${kind}.create`} isPrimary>
      {(close) => <CreateDialog kind={kind} onClose={close} />}
    </ActionButton>
  );
}

function factsOf({ spec }: Config | Secret): Fact[] {
  return [['Template', spec.templating !== undefined && 'expanded for each task']];
}

function Content({ bytes, text }: { readonly bytes: Uint8Array; readonly text: string | null }): JSX.Element {
  if (bytes.length === 0) return <Empty title="It is empty" />;
  if (text === null) return <Empty title="It is not text">Download it to look at it.</Empty>;
  return (
    <>
      <pre class="resource-content" tabIndex={0} role="group" aria-label="Content">
        {text.slice(0, SHOWN_MAX)}
      </pre>
      {text.length > SHOWN_MAX && (
        <p class="table-foot soft">This is only the beginning. Download it for the rest.</p>
      )}
    </>
  );
}

function ContentCard({ config: { id, spec } }: { readonly config: Config }): JSX.Element {
  const { caller } = useStore(session);
  const [isShown, setShown] = useState(false);
  const content = useRead(isShown ? id : null, async (signal) => {
    const bytes = bytesOf((await call('config.inspect', { ref: id }, { signal })).spec.data);
    return { bytes, text: textOf(bytes) };
  });
  if (
    caller === null ||
    !includesRole(caller.role, 'deployer') ||
    !isInScope(caller, spec.labels[STACK_LABEL])
  )
    return (
      <Card title="Content">
        <p class="soft">Your role does not allow reading it.</p>
      </Card>
    );
  const bytes = content.data?.bytes;
  const actions = bytes && (
    <>
      <span class="soft">{bytesText(bytes.length)}</span>
      <button type="button" class="button" onClick={() => download(spec.name, bytes)}>
        <Download aria-hidden="true" />
        Download
      </button>
    </>
  );
  return (
    <Card title="Content" actions={actions} flush={isShown}>
      {isShown ? (
        <Loaded query={content}>{(read) => <Content {...read} />}</Loaded>
      ) : (
        <button type="button" class="button" onClick={() => setShown(true)}>
          <Eye aria-hidden="true" />
          Show content
        </button>
      )}
    </Card>
  );
}

export function ConfigsPage(): JSX.Element {
  return (
    <ResourceList
      kind="config"
      query={useConfigs()}
      subtitle="Files that are mounted into tasks"
      actions={<CreateButton kind="config" />}
    />
  );
}

export function ConfigPage({ id }: { readonly id: string }): JSX.Element {
  return (
    <ResourcePage kind="config" id={id} query={useConfigs()} facts={factsOf}>
      {(config) => <ContentCard config={config} />}
    </ResourcePage>
  );
}

export function SecretsPage(): JSX.Element {
  return (
    <ResourceList
      kind="secret"
      query={useSecrets()}
      subtitle="Confidential files of tasks and routes. Their values are never shown"
      actions={<CreateButton kind="secret" />}
    />
  );
}

export function SecretPage({ id }: { readonly id: string }): JSX.Element {
  return (
    <ResourcePage
      kind="secret"
      id={id}
      query={useSecrets()}
      facts={(secret) => [...factsOf(secret), ['Value', 'never shown']]}
    />
  );
}

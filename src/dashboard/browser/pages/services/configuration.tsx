/** The settings of a service, in groups. */
import { Eye, EyeOff } from 'lucide-preact';
import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { containerLines, mountDetails, withDetails } from '../../../../presentation/pretty-container.ts';
import { amounts, serviceLines } from '../../../../presentation/pretty.ts';
import { MASK } from '../../../../model/access/masks.ts';
import type { ServiceView } from '../../../../model/api.ts';
import type { Network } from '../../../../model/objects.ts';
import type { ContainerSpec, PodContainer } from '../../../../model/spec.ts';
import { isNamedVolume } from '../../../../model/volumes/mounts.ts';
import { splitVariable } from '../../../../stacks/plan/fields.ts';
import { useQuery, useTopic } from '../../api/query.ts';
import { useAt, useNow } from '../../app/location.ts';
import { shellWord } from '../../ui/command-line.ts';
import { dateTimeText, spacedUnits } from '../../ui/format.ts';
import { Card, type Fact, Facts } from '../../ui/layout.tsx';
import { Link } from '../../ui/links.tsx';
import { type Group, groupSettings, settingsOf } from './settings.ts';

const TIMES: ReadonlySet<string> = new Set(['Created', 'Update started', 'Update completed']);

export function Configuration({ service }: { readonly service: ServiceView }): JSX.Element {
  const { task, autoscale, dependsOn = [] } = service.spec;
  const at = useAt();
  const networks =
    useQuery('network.list', task.networks.length === 0 ? null : { stack: null, ...at }, [
      useTopic('network'),
    ]).data ?? [];
  const isMeasured = autoscale !== undefined && at.at === undefined;
  const autoscaling = useQuery('service.autoscaling', isMeasured ? {} : null, [service.meta.version]).data?.[
    service.id
  ];
  const lines = serviceLines(
    autoscaling === undefined ? service : { ...service, autoscaling },
    networks,
    useNow(),
  );
  const pairs = Object.entries(service.spec.labels).map(([name, value]) => `${name}=${value}`);
  const labels: Fact[] = pairs.length === 0 ? [] : [['Labels', <code>{pairs.join('\n')}</code>]];
  const linked: Partial<Record<Group, readonly Fact[]>> = {
    Image: imageFacts(task.container),
    Network: networkFacts(service, networks),
    'Files and storage': fileFacts(task.container),
    Dependencies: dependsOn.map(({ service: name, condition, required, restart }) => [
      `Waits until ${condition}`,
      <>
        <Link kind="service" name={name} />
        {withDetails('', [!required && 'optional', restart && 'restarts with it'])}
      </>,
    ]),
  };
  return (
    <div class="service-settings">
      {groupSettings(settingsOf(lines)).map(([group, settings]) => {
        const plain = settings.map(
          ([label, value]): Fact => [label, TIMES.has(label) ? dateTimeText(Date.parse(value)) : value],
        );
        const facts = [...(linked[group] ?? []), ...plain, ...(group === 'General' ? labels : [])];
        return (
          <>
            {facts.length > 0 && (
              <Card title={group}>
                <Facts facts={facts} />
              </Card>
            )}
            {group === 'Image' && task.container.env.length > 0 && (
              <Card title="Environment">
                <Environment env={task.container.env} />
              </Card>
            )}
          </>
        );
      })}
      {task.initContainers?.map((member) => (
        <PodMember key={member.name} role="Init container" member={member} />
      ))}
      {task.sidecars?.map((member) => (
        <PodMember key={member.name} role="Sidecar" member={member} />
      ))}
    </div>
  );
}

function imageFacts({ image, command = [], args = [] }: ContainerSpec): Fact[] {
  const words = [...command, ...args].map(shellWord).join(' ');
  const facts = [
    ['Image', image.split('@')[0] ?? ''],
    ['Command', words],
  ] as const;
  return facts.filter(([, text]) => text !== '').map(([label, text]) => [label, <code>{text}</code>]);
}

function networkFacts({ spec, endpoint }: ServiceView, networks: readonly Network[]): Fact[] {
  return spec.task.networks.map(({ target, aliases, namesOnly }) => {
    const virtualIp = endpoint.virtualIps
      .find(({ networkId }) => networkId === target)
      ?.address.split('/')[0];
    return [
      'Network',
      <>
        <Link
          kind="network"
          id={target}
          name={networks.find(({ id }) => id === target)?.spec.name ?? target}
        />
        {withDetails('', [
          virtualIp && `virtual IP ${virtualIp}`,
          namesOnly === true && 'names only',
          ...aliases.map((alias) => `alias ${alias}`),
        ])}
      </>,
    ];
  });
}

function fileFacts({ mounts, secrets, configs }: ContainerSpec): Fact[] {
  const files = (label: string, kind: 'secret' | 'config', all: typeof secrets | typeof configs): Fact[] =>
    all.map(({ id, name, file, variable, directory }) => [
      label,
      <>
        <Link kind={kind} id={id} name={name} /> as {variable === true && 'variable '}
        <code>{file.name}</code>
        {directory !== undefined && ` in ${directory}`}
      </>,
    ]);
  return [
    ...mounts.map((mount): Fact => {
      const { type, source = '', target } = mount;
      // A template names another volume for each task.
      const hasPage = isNamedVolume(mount) && !source.includes('{{');
      return [
        type === 'volume' ? 'Volume' : `Mount (${type})`,
        <>
          {hasPage ? <Link kind="volume" name={source} /> : source}
          {source !== '' && ' at '}
          <code>{target}</code>
          {withDetails('', mountDetails(mount))}
        </>,
      ];
    }),
    ...files('Secret', 'secret', secrets),
    ...files('Config', 'config', configs),
  ];
}

function PodMember({ role, member }: { readonly role: string; readonly member: PodContainer }): JSX.Element {
  const { name, container, limits, sidecar, mayExit } = member;
  const facts: Fact[] = [
    ...imageFacts(container),
    ['Lifetime', sidecar === true ? 'keeps running as a sidecar' : mayExit === true && 'may exit'],
    ['Limits', spacedUnits(amounts(limits))],
    ...fileFacts(container),
    ...settingsOf(containerLines(container)),
  ];
  return (
    <Card title={`${role} ${name}`}>
      <Facts facts={facts} />
      <Environment env={container.env} />
    </Card>
  );
}

function Environment({ env }: Pick<ContainerSpec, 'env'>): JSX.Element {
  const variables = env.map(splitVariable);
  return (
    <>
      <Facts
        facts={variables.map(([name, value]) => [name, <Value key={name} name={name} value={value} />])}
      />
      {variables.some(([, value]) => value === MASK) && (
        <p class="soft small">Your role sees the names of variables, but not their values.</p>
      )}
    </>
  );
}

/** The value is not in the document until it is asked for. */
function Value({ name, value }: { readonly name: string; readonly value: string | null }): JSX.Element {
  const [isShown, setShown] = useState(false);
  if (value === null) return <span class="soft">no value</span>;
  if (value === MASK) return <span class="soft">hidden</span>;
  return (
    <span class="service-variable">
      {isShown ? (
        <code>{value === '' ? '""' : value}</code>
      ) : (
        <span class="soft" aria-hidden="true">
          ••••••••
        </span>
      )}
      <button
        type="button"
        class="icon-button"
        aria-label={`${isShown ? 'Hide' : 'Show'} the value of ${name}`}
        onClick={() => setShown(!isShown)}
      >
        {isShown ? <EyeOff aria-hidden="true" /> : <Eye aria-hidden="true" />}
      </button>
    </span>
  );
}

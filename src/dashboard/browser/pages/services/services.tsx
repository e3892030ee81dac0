/** The list of all services. */
import type { JSX } from 'preact';
import { useMemo } from 'preact/hooks';
import type { ServiceSummary } from '../../../../model/summary/api.ts';
import { isFailing } from '../../../../model/summary/severity.ts';
import { useCluster } from '../../app/cluster.ts';
import { href, useParameter } from '../../app/location.ts';
import { Command } from '../../ui/command.tsx';
import { useMayChange } from '../../ui/dialog.tsx';
import { Choice } from '../../ui/form.tsx';
import { Card, Page } from '../../ui/layout.tsx';
import { Select } from '../../ui/select.tsx';
import { Empty, Loaded } from '../../ui/states.tsx';
import { isRollingOut, shownSeverity } from '../../../../presentation/service-state.ts';
import { ServiceTable } from './service-table.tsx';

const HEALTHS: readonly (readonly [
  name: string,
  title: string,
  matches: (service: ServiceSummary) => boolean,
])[] = [
  ['', 'All', () => true],
  ['failing', 'Failing', isFailing],
  ['updating', 'Updating', isRollingOut],
  ['healthy', 'Healthy', (service) => shownSeverity(service) === 'fine'],
];

export function ServicesPage(): JSX.Element {
  const deploy = (
    <a class="button primary" href={href(['deploy'])}>
      Deploy a stack
    </a>
  );
  return (
    <Page title="Services" actions={useMayChange('service.create') ? deploy : undefined}>
      <Card flush>
        <Loaded query={useCluster()}>{({ services }) => <Services byId={services} />}</Loaded>
      </Card>
    </Page>
  );
}

function Services({ byId }: { readonly byId: ReadonlyMap<string, ServiceSummary> }): JSX.Element {
  const [stack, setStack] = useParameter('stack');
  const [health, setHealth] = useParameter('health');
  const { stacks, options, shown } = useMemo(() => {
    const all = [...byId.values()];
    const inStack = all.filter((service) => stack === '' || service.stack === stack);
    return {
      stacks: [...new Set(all.map((service) => service.stack))]
        .filter(Boolean)
        .map((name) => ({ id: name, name })),
      options: HEALTHS.map(
        ([name, title, matches]) => [name, `${title} ${inStack.filter(matches).length}`] as const,
      ),
      shown: inStack.filter(HEALTHS.find(([name]) => name === health)?.[2] ?? Boolean),
    };
  }, [byId, stack, health]);
  if (byId.size === 0)
    return (
      <Empty title="No services">
        Deploy a stack, or create one service.
        <Command args={['service', 'create', '--name', 'web', '--publish', '8080:80', 'nginx']} />
      </Empty>
    );
  const tools = (
    <>
      <Select noun="stack" options={stacks} value={stack} onChange={setStack} />
      <Choice label="Filter by health" options={options} value={health} onChange={setHealth} />
    </>
  );
  return (
    <ServiceTable services={shown} tools={tools} empty={<Empty title="No services match the filter" />} />
  );
}

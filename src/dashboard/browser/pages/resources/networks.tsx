/** The list of networks, and the page of one. */
import type { JSX } from 'preact';
import type { Network } from '../../../../model/objects.ts';
import { type Query, useQuery, useTopic } from '../../api/query.ts';
import { useAt } from '../../app/location.ts';
import type { Fact } from '../../ui/layout.tsx';
import { Badge } from '../../ui/status.tsx';
import type { Column } from '../../ui/table.tsx';
import { pairsText, ResourceList, ResourcePage } from './objects.tsx';

function useNetworks(): Query<readonly Network[]> {
  return useQuery('network.list', { stack: null, ...useAt() }, [useTopic('network')]);
}

function traitsOf({ spec, pendingDelete }: Network): string[] {
  const set = (['ingress', 'internal', 'attachable', 'encrypted'] as const).filter(
    (trait) => spec[trait] === true,
  );
  return pendingDelete === true ? [...set, 'being removed'] : set;
}

const columns: readonly Column<Network>[] = [
  {
    title: 'Driver',
    isMinor: true,
    value: (network) => [network.spec.driver, ...traitsOf(network)].join(' '),
    cell: (network) => (
      <span class="row">
        {network.spec.driver}
        {traitsOf(network).map((trait) => (
          <Badge>{trait}</Badge>
        ))}
      </span>
    ),
  },
  {
    title: 'Subnet',
    isMinor: true,
    value: ({ subnet }) => subnet,
    cell: ({ subnet }) => <code>{subnet}</code>,
  },
];

function factsOf(network: Network): Fact[] {
  const { spec, subnet, subnet6, vni } = network;
  return [
    ['Driver', spec.driver],
    ['Properties', traitsOf(network).join(', ')],
    ['Subnet', subnet],
    ['IPv6 subnet', subnet6],
    ['Gateway', spec.gateway],
    ['Address range', spec.ipRange],
    ['VXLAN ID', vni !== 0 && vni],
    ['Driver options', pairsText(spec.driverOptions)],
  ];
}

export function NetworksPage(): JSX.Element {
  return (
    <ResourceList
      kind="network"
      query={useNetworks()}
      columns={columns}
      subtitle="Services on the same network reach one another by name"
    />
  );
}

export function NetworkPage({ id }: { readonly id: string }): JSX.Element {
  return <ResourcePage kind="network" id={id} query={useNetworks()} facts={factsOf} />;
}

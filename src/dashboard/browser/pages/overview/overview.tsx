/** The first page: what is wrong, and the size of the cluster. */
import type { JSX } from 'preact';
import { useCluster } from '../../app/cluster.ts';
import { Page, Stat, Stats } from '../../ui/layout.tsx';
import { Loaded } from '../../ui/states.tsx';

export function OverviewPage(): JSX.Element {
  return (
    <Page title="Overview">
      <Loaded query={useCluster()}>
        {({ nodes, services }) => (
          <Stats>
            <Stat label="Nodes" value={nodes.size} />
            <Stat label="Services" value={services.size} />
          </Stats>
        )}
      </Loaded>
    </Page>
  );
}

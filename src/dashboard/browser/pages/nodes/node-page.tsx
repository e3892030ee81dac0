/** One node. */
import type { JSX } from 'preact';
import { nodeLines } from '../../../../presentation/pretty.ts';
import type { NodeSummary } from '../../../../model/summary/api.ts';
import { useQuery } from '../../api/query.ts';
import { useCluster } from '../../app/cluster.ts';
import { href, useAt } from '../../app/location.ts';
import { bytesText, sentence } from '../../ui/format.ts';
import { Card, type Fact, Facts, Page, Stat, Stats } from '../../ui/layout.tsx';
import { Loaded, NotFound } from '../../ui/states.tsx';
import { Age, Badge } from '../../ui/status.tsx';
import { UsageCharts } from '../charts/usage.tsx';
import { Timeline } from '../history/timeline.tsx';
import { Findings } from '../overview/findings.tsx';
import { findRow } from '../services/find.ts';
import { TaskTable } from '../tasks/task-table.tsx';
import { DrainProgress, NodeActions } from './drain.tsx';
import { HostStats } from './host-usage.tsx';
import { Conditions, roleOf, sizeOf, stateOf } from './node-parts.tsx';

export function NodePage({ id }: { readonly id: string }): JSX.Element {
  const cluster = useCluster();
  const nodes = cluster.data?.nodes;
  const node = nodes && findRow(nodes, id);
  const crumbs = [['Nodes', href(['nodes'])]] as const;
  if (node === undefined)
    return (
      <Page title="Node" crumbs={crumbs}>
        <Loaded query={cluster}>
          {() => (
            <NotFound kind="node">
              It may have been removed.{' '}
              <a href={href(['events'], { kind: 'node', range: 'all' })}>See the events of nodes</a>
            </NotFound>
          )}
        </Loaded>
      </Page>
    );
  return (
    <Page
      title={node.name}
      crumbs={crumbs}
      status={
        <>
          <Badge severity={node.severity}>{stateOf(node)}</Badge>
          <Conditions node={node} />
        </>
      }
      subtitle={sentence(`${roleOf(node)} · ${sizeOf(node)}`)}
      actions={<NodeActions node={node} />}
    >
      <Findings shows={({ id }) => id === node.id} />
      {node.availability === 'drain' && node.state === 'ready' && <DrainProgress node={node} />}
      <Stats>
        <Stat
          label="State"
          value={node.state}
          detail={node.since === undefined ? `Availability: ${node.availability}` : <Age ms={node.since} />}
        />
        <Stat label="Tasks" value={node.tasks} />
        <HostStats node={node} />
      </Stats>
      <UsageCharts scope={{ kind: 'node', id: node.id }} />
      <Card title="Tasks" flush>
        <TaskTable filter={{ node: node.id }} />
      </Card>
      <div class="grid">
        <Details node={node} />
        <Timeline kind="node" id={node.id} />
      </div>
    </Page>
  );
}

function Details({ node }: { readonly node: NodeSummary }): JSX.Element {
  const at = useAt();
  const query = useQuery('node.inspect', { ref: node.id, ...at }, [node.version]);
  // The history does not record which manager led or could be reached.
  const omitted = ['Hostname:', 'Joined:', ...(at.at === undefined ? [] : ['Manager:'])];
  return (
    <Card title="Details">
      <Loaded query={query}>
        {(view) => (
          <Facts
            facts={[
              ...nodeLines(view)
                .filter(([label]) => !omitted.includes(label))
                .map(
                  ([label, value]): Fact => [
                    label.replace(/:$/, ''),
                    label === 'Memory:' ? bytesText(node.memoryBytes) : value,
                  ],
                ),
              ['Joined', <Age ms={view.meta.createdAt} />],
              ['Warnings', view.description.warnings?.join('\n')],
            ]}
          />
        )}
      </Loaded>
    </Card>
  );
}

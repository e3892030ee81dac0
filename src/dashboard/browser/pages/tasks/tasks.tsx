/** The tasks of the whole cluster. The managers filter by service and node, so a narrow view reads few rows. */
import type { JSX } from 'preact';
import { useCluster } from '../../app/cluster.ts';
import { useParameter } from '../../app/location.ts';
import { Choice } from '../../ui/form.tsx';
import { Card, Page } from '../../ui/layout.tsx';
import { Select } from '../../ui/select.tsx';
import { findRow } from '../services/find.ts';
import { TaskTable } from './task-table.tsx';

const STATES = [
  ['', 'Current'],
  ['running', 'Running'],
  ['waiting', 'Waiting'],
  ['failed', 'Failed'],
  ['all', 'With ended'],
] as const;

export function TasksPage(): JSX.Element {
  const { nodes = new Map<string, never>(), services = new Map<string, never>() } = useCluster().data ?? {};
  const [state, setState] = useParameter('state');
  const [serviceRef, setService] = useParameter('service');
  const [nodeRef, setNode] = useParameter('node');
  const service = findRow(services, serviceRef)?.id ?? serviceRef;
  const node = findRow(nodes, nodeRef)?.id ?? nodeRef;
  const filter = {
    ...(service === '' ? {} : { service }),
    ...(node === '' ? {} : { node }),
    ended: state === 'failed' || state === 'all',
  };
  const tools = (
    <>
      <Select noun="service" options={[...services.values()]} value={service} onChange={setService} />
      <Select noun="node" options={[...nodes.values()]} value={node} onChange={setNode} />
      <Choice label="Filter by state" options={STATES} value={state} onChange={setState} />
    </>
  );
  const phase = state === 'running' || state === 'waiting' || state === 'failed' ? state : undefined;
  return (
    <Page title="Tasks">
      <Card flush>
        <TaskTable filter={filter} phase={phase} tools={tools} />
      </Card>
    </Page>
  );
}

/** What ties a Compose project to one machine: its directories, its volumes and containers of Compose itself. */
import { SwarmdError } from '../../../base/errors.ts';
import type { StackPlan } from '../../../stacks/compose/load-stack.ts';
import { isRemote } from '../../connection/host.ts';
import type { ApiConnection, CliEnv, Endpoint } from '../../context.ts';
import { printError } from '../../output/format.ts';

/** Keeps the plan's services with their volumes and directories. Throws if those are not on the daemon's machine. */
export async function keepWithData(
  cli: CliEnv,
  api: ApiConnection,
  endpoint: Endpoint,
  plan: StackPlan,
): Promise<StackPlan> {
  const [first] = plan.relativeBinds;
  if (first !== undefined && isRemote(endpoint)) {
    throw new SwarmdError(
      'COMPOSE',
      `${first.origin}: ${first.source} is on this machine, but the cluster is reached at ${endpoint.host}. Use a config, a named volume or an absolute path on the nodes, or run "swarmd up" on a manager`,
    );
  }
  const { nodeId } = await api.call('info', {});
  const { bindConflicts, leavingTheirData, stayWithData } = await import(
    '../../../stacks/compose/stay-with-data.ts'
  );
  if (first !== undefined) {
    const node = await api.call('node.inspect', { ref: nodeId });
    const conflicts = bindConflicts(plan, node);
    if (conflicts.length > 0) throw new SwarmdError('COMPOSE', conflicts.join('\n'));
    const deployed = await api.call('service.list', { stack: plan.name });
    for (const name of leavingTheirData(plan, deployed, nodeId))
      printError(
        cli,
        `warning: ${name} moves here from another node; the files in its relative binds do not move with it`,
      );
  }
  for (const [service, binds] of Map.groupBy(plan.relativeBinds, (bind) => bind.service)) {
    const sources = [...new Set(binds.map(({ source }) => source))].join(', ');
    printError(cli, `note: ${service} mounts ${sources}, so it stays on this node`);
  }
  return stayWithData(plan, nodeId);
}

/**
 * Throws if Compose runs the same project on the daemon's engine. The stack has the same volume names, and two
 * databases on one volume corrupt it.
 */
export async function rejectRunningCompose(cli: CliEnv, endpoint: Endpoint, name: string): Promise<void> {
  // Tasks inherit the project's label from images that Compose built; only its containers have the hash.
  const filters = { label: [`com.docker.compose.project=${name}`, 'com.docker.compose.config-hash'] };
  const path = `/containers/json?filters=${encodeURIComponent(JSON.stringify(filters))}`;
  const { status, body } = await cli.queryEngine(endpoint, path, {}, cli.interrupt);
  if (status !== 200 || !Array.isArray(body) || body.length === 0) return;
  throw new SwarmdError(
    'FAILED_PRECONDITION',
    `Docker Compose runs the project ${name} on this node, with the volumes and ports that the stack would use. Stop it first with "docker compose down", which keeps the volumes`,
  );
}

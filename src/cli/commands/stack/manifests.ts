/** Loads a stack in whichever format its files have. */
import { assertDefined } from '../../../base/assert.ts';
import type { LoadStackInput, StackPlan } from '../../../stacks/compose/load-stack.ts';
import { clusterFacts } from '../../../stacks/formats/cluster-facts.ts';
import type { Manifests } from '../../../stacks/formats/detect.ts';
import type { ClusterFacts } from '../../../stacks/formats/stack-builder.ts';
import type { SwarmdCommand } from '../../command.ts';
import { withApi } from '../../connection/host.ts';
import { listConfigs } from '../../connection/lookup.ts';
import { mayCall } from '../../../projects/permitted.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { printError } from '../../output/format.ts';
import { loadSources, readSources, type StackFiles } from '../../../projects/sources.ts';
import { clusterSupports } from '../../../projects/level.ts';
import { workspaceOf } from './compose-files.ts';

/** The flags that decide what the managers make of manifests. */
interface ManifestFlags {
  readonly prune?: boolean;
  readonly removeOrphans?: boolean;
  readonly changeSecret?: readonly string[];
}

/** Reads and loads the stack `name`, to deploy it. Throws COMPOSE. */
export async function readStack(
  cli: CliEnv,
  command: SwarmdCommand,
  name: string | null,
  files: StackFiles,
): Promise<StackPlan> {
  return await loadAnyFormat(cli, command, await readSources(workspaceOf(cli), name, files), files, true);
}

/**
 * Compose files are loaded without a connection; the other formats ask the cluster what it has.
 * @param isDeployed the managers plan Kubernetes manifests together with the objects that the stack has.
 */
export async function loadAnyFormat(
  cli: CliEnv,
  command: SwarmdCommand,
  input: LoadStackInput,
  files: StackFiles,
  isDeployed = false,
): Promise<StackPlan> {
  const manifests = await manifestsOf(cli, input, files);
  if (manifests === null) return await loadSources(workspaceOf(cli), input, files);
  const { loadManifests, requireStackName } = await import('../../../stacks/formats/load.ts');
  const name = requireStackName(input.stack ?? input.fallbackName);
  return await withApi(command, cli, async (api) => {
    if (
      !isDeployed ||
      manifests.format !== 'kubernetes' ||
      !(await clusterSupports(api, 'kubernetesObjects'))
    )
      return loadManifests(manifests, name, await factsOf(api, name));
    const { givenManifests } = await import('../../../stacks/formats/kubernetes/given.ts');
    const { prune, removeOrphans, changeSecret = [] } = command.opts<ManifestFlags>();
    const given = { ...givenManifests(manifests.documents, input.sources), changeSecrets: changeSecret };
    const target = {
      stack: name,
      definition: null,
      revision: null,
      prune: (prune ?? removeOrphans) === true,
    };
    const planned = await api.call('stack.plan', { ...target, manifests: given });
    const {
      workloads,
      warnings,
      claimPolicies = [],
    } = assertDefined(planned.manifests, 'a plan of manifests has their outcome');
    const { StackBuilder } = await import('../../../stacks/formats/stack-builder.ts');
    const services = workloads.map(({ spec }) => spec);
    return {
      ...new StackBuilder(name).plan(warnings),
      services,
      manifests: { given, workloads, claimPolicies },
    };
  });
}

/** Null for compose files. */
export async function manifestsOf(
  cli: CliEnv,
  { sources, isProject }: LoadStackInput,
  { envFile = [], profile = [], traefikLabels }: StackFiles,
): Promise<Manifests | null> {
  const manifests = (await import('../../../stacks/formats/detect.ts')).readManifests(sources);
  if (manifests !== null && (profile.length > 0 || (envFile.length > 0 && isProject !== true)))
    printError(cli, 'warning: --env-file and --profile apply to compose files only');
  if (manifests !== null && traefikLabels === true)
    printError(cli, 'warning: --traefik-labels applies to compose files only');
  return manifests;
}

async function factsOf(api: ApiConnection, stack: string): Promise<ClusterFacts> {
  const [all, cluster, configs, secrets] = await Promise.all([
    api.call('service.list', { stack: null }),
    mayCall(api, 'cluster.inspect').then((may) => (may ? api.call('cluster.inspect', {}) : undefined)),
    listConfigs(api, null),
    mayCall(api, 'secret.list').then((may) => (may ? api.call('secret.list', { stack: null }) : [])),
  ]);
  return clusterFacts(stack, { all, cluster, configs, secrets });
}

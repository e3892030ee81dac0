/** Reads from the cluster what the loaders need, with the calls that the command line makes. */
import { SwarmdError } from '../../../../base/errors.ts';
import type { StackExport } from '../../../../stacks/compose/export/export-stack.ts';
import { clusterFacts } from '../../../../stacks/formats/cluster-facts.ts';
import type { ClusterFacts } from '../../../../stacks/formats/stack-builder.ts';
import type { ResolveMode } from '../../../../model/image-origin.ts';
import { imagesOfServices } from '../../../../model/images/resolve.ts';
import type { StackDefinition } from '../../../../model/stack/definition.ts';
import { pinServices } from '../../../../registry/pin-images.ts';
import { call } from '../../api/client.ts';
import { runJob } from './loader/client.ts';

export async function readFacts(stack: string): Promise<ClusterFacts> {
  const [all, cluster, configs, secrets] = await Promise.all([
    call('service.list', { stack: null }),
    call('cluster.inspect', {}),
    call('config.list', { stack: null, data: false }),
    call('secret.list', { stack: null }),
  ]);
  return clusterFacts(stack, { all, cluster, configs, secrets });
}

/** The revision is read first, so that a deployment in between shows as a conflict. */
export async function readExport(stack: string): Promise<StackExport & { readonly revision: number }> {
  const { revision } = await call('stack.inspect', { stack });
  const [services, networks, allConfigs, ownConfigs] = await Promise.all([
    call('service.list', { stack }),
    call('network.list', { stack: null }),
    call('config.list', { stack: null, data: false }),
    call('config.list', { stack }),
  ]);
  const configs = [...new Map([...allConfigs, ...ownConfigs].map((config) => [config.id, config])).values()];
  return { ...(await runJob('export', { stack, services, networks, configs })), revision };
}

/** Pins the images to their digests. */
export async function withImages(
  definition: StackDefinition,
  mode: ResolveMode,
): Promise<{ readonly definition: StackDefinition; readonly warnings: readonly string[] }> {
  const [existing, pushed] = await Promise.all([
    call('service.list', { stack: definition.name }),
    call('image.list', { include: imagesOfServices(definition.services) }),
  ]);
  const warnings: string[] = [];
  const services = await pinServices(mode, definition.services, { existing, pushed }, async (image) => {
    if (image === '') return { image };
    const { problem, ...found } = await call('image.lookup', { image }).catch((error: unknown) => {
      if (!(error instanceof SwarmdError) || error.details['unsupported'] !== 'method') throw error;
      return { image, problem: 'this manager is too old to look it up' };
    });
    if (problem !== undefined && !image.includes('@'))
      warnings.push(
        `cannot resolve the digest of ${image}, so services that run it keep their version and others pull it by its tag: ${problem}`,
      );
    return found;
  });
  const before = existing.map(({ spec }) => spec);
  const volumes = await runJob('volumeWarning', { services, before });
  return {
    definition: { ...definition, services },
    warnings: volumes === null ? warnings : [...warnings, volumes],
  };
}

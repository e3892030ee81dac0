/** Keeps a project on its images when their tags move. Under Compose only a pull upgrades `postgres:latest`. */
import { clusterDigest } from '../../../model/images/reference.ts';
import { STACK_IMAGE_LABEL, STACK_LABEL } from '../../../model/objects.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import type { SwarmdCommand } from '../../command.ts';
import type { CliEnv } from '../../context.ts';
import { withImage } from '../../image-digest.ts';
import { printError } from '../../output/format.ts';
import { type DeployOptions, deployOptionsOf } from '../stack/deploy-options.ts';
import { clusterLevel } from '../stack/managers.ts';
import { takeInventory } from './inventory.ts';

const imageOf = (spec: ServiceSpec): string => spec.task.container.image;
const tagOf = (spec: ServiceSpec): string | undefined => spec.labels[STACK_IMAGE_LABEL];
const isOfRegistry = (spec: ServiceSpec): boolean =>
  imageOf(spec).includes('@') && clusterDigest(imageOf(spec)) === null;

/** The command's options. Unless a flag says otherwise, a deployed tag gets its newer image only if a node has that. */
export function projectOptionsOf(cli: CliEnv, command: SwarmdCommand): DeployOptions {
  const options = deployOptionsOf(cli, command);
  if (command.getOptionValue('resolveImage') !== undefined) return options;
  const withImages: DeployOptions['withImages'] = async (api, written, existing) => {
    const services = await options.withImages(api, written, existing);
    const moved = movedTags(
      services,
      existing.map(({ spec }) => spec),
    );
    const [first] = moved.keys();
    if (first === undefined) return services;
    const query = {
      stack: first.labels[STACK_LABEL] ?? '',
      volumes: [],
      images: [...new Set(moved.keys().map(imageOf))],
    };
    const { nodes } = await takeInventory(api, query, await clusterLevel(api));
    const pulled = new Set(nodes.flatMap(({ images }) => images.map(({ name }) => name)));
    for (const spec of moved.keys()) if (pulled.has(imageOf(spec))) moved.delete(spec);
    if (moved.size === 0) return services;
    const tags = [...new Set(moved.keys().map(tagOf))].join(', ');
    // Scripts rely on the shortcut to deploy what they have pushed.
    if (command.parent?.name() !== 'compose') {
      printError(cli, `warning: upgrading to the registry's newer ${tags}; "swarmd compose up" would not`);
      return services;
    }
    printError(cli, `note: keeping the deployed ${tags}; "up --pull always" upgrades to the registry's`);
    return services.map((spec) => {
      const old = moved.get(spec);
      return old ? withImage(spec, { image: imageOf(old), platforms: old.task.placement.platforms }) : spec;
    });
  };
  return { ...options, withImages };
}

/** The services whose tag is deployed with another digest, each with that spec: its own, or else a sibling's. */
function movedTags(
  services: readonly ServiceSpec[],
  deployed: readonly ServiceSpec[],
): Map<ServiceSpec, ServiceSpec> {
  const byTag = Map.groupBy(deployed.filter(isOfRegistry), tagOf);
  const moved = new Map<ServiceSpec, ServiceSpec>();
  for (const spec of services) {
    if (!isOfRegistry(spec) || spec.task.container.pullPolicy === 'always') continue;
    const users = byTag.get(tagOf(spec) ?? '') ?? [];
    const old = users.find(({ name }) => name === spec.name) ?? users[0];
    if (old !== undefined && imageOf(old) !== imageOf(spec)) moved.set(spec, old);
  }
  return moved;
}

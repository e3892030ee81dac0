/** Builds the images of a stack for a command, and makes cluster images of them. */
import { stripVTControlCharacters } from 'node:util';
import { SwarmdError } from '../../../base/errors.ts';
import { buildOnEngine, type BuildResult, type EngineSite } from '../../../builds/engine-builds.ts';
import { tagImage } from '../../../builds/engine-tags.ts';
import type { ImageInfo } from '../../../model/image-origin.ts';
import type { BuiltBase } from '../../../model/images/builds.ts';
import { clusterReference, engineImage, imageName } from '../../../model/images/reference.ts';
import { imageNamed, type NamedImage } from '../../../model/images/resolve.ts';
import { builtNames } from '../../../model/images/stack-names.ts';
import { clusterSupports } from '../../../projects/level.ts';
import { hasBuildGrant, mayCall } from '../../../projects/permitted.ts';
import { listPushed } from '../../../projects/pushed.ts';
import type { StackPlan } from '../../../stacks/compose/load-stack.ts';
import type { SwarmdCommand } from '../../command.ts';
import { endpointOf } from '../../connection/host.ts';
import type { ApiConnection, CliEnv } from '../../context.ts';
import { printError } from '../../output/format.ts';
import { registryAuthFor } from '../../registry-auth.ts';
import { enginePlatform, withEngineSocket } from './engine-socket.ts';

/** How much of a quiet build's output is kept for a failure. */
const OUTPUT_CHARACTERS_MAX = 64 * 1024;

export interface BuildCommand {
  readonly cli: CliEnv;
  readonly command: SwarmdCommand;
  readonly api: ApiConnection;
  /** Shows a build's output only if it fails. */
  readonly quiet: boolean;
  /** @see PushedBuild.deploys */
  readonly deploys: boolean;
  /** @see PushedBuild.isOneOff */
  readonly isOneOff: boolean;
}

/** Each image has the name that its build gives it. */
export async function buildPlan(context: BuildCommand, plan: StackPlan): Promise<readonly NamedImage[]> {
  const { cli, command, api } = context;
  if (!(await mayCall(api, 'image.push'))) return await buildAsDeployer(context, plan);
  const platform = await enginePlatform(cli, command);
  return await withEngineSocket(cli, command, (socketPath) => {
    const engineHost = `unix://${socketPath}`;
    const site: EngineSite = {
      engineHost,
      platform,
      user: {
        env: cli.env,
        home: cli.home,
        signal: cli.interrupt,
        registryAuth: (image) => registryAuthFor(cli, image).registryAuth,
      },
      inspect: (image) => inspect(context, image),
      earlierBuilds: (images) => earlierBuilds(context, plan.name, images),
      showing: (image, run) => {
        if (!context.quiet) printError(cli, `Building ${image}`);
        return showing(context, run);
      },
      store: (result) => store(context, plan.name, engineHost, result),
    };
    return buildOnEngine(site, plan.builds);
  });
}

async function buildAsDeployer(context: BuildCommand, plan: StackPlan): Promise<readonly NamedImage[]> {
  const { cli, command, api } = context;
  const mayBuild = (await mayCall(api, 'image.build')) && (await clusterSupports(api, 'deployerBuilds'));
  if (!mayBuild || !(await hasBuildGrant(api, plan.name))) {
    const grant = mayBuild
      ? `or else a grant: swarmd grant add ${plan.name} build`
      : "because it runs on the node's engine";
    throw new SwarmdError(
      'PERMISSION_DENIED',
      `building ${plan.builds[0]?.image} needs the role admin, ${grant}; you can also push the image to a registry, and name it with "image" alone`,
    );
  }
  const { withRegistryAuth = false } = command.opts<{ withRegistryAuth?: boolean }>();
  const { buildThroughLeader } = await import('./node-builds.ts');
  return await showing(context, (onOutput) =>
    buildThroughLeader(cli, api, plan, { withRegistryAuth, isOneOff: context.isOneOff, onOutput }),
  );
}

async function showing<T>(
  { cli, quiet }: BuildCommand,
  run: (onOutput: (text: string) => void) => Promise<T>,
): Promise<T> {
  let held = '';
  try {
    return await run((colored) => {
      const text = stripVTControlCharacters(colored).replace(/\r\n?/g, '\n');
      if (quiet) held = (held + text).slice(-OUTPUT_CHARACTERS_MAX);
      else cli.terminal.stderr.write(text);
    });
  } catch (error) {
    if (!cli.interrupt.aborted) cli.terminal.stderr.write(held);
    throw error;
  }
}

async function inspect({ cli, command }: BuildCommand, image: string): Promise<ImageInfo | null> {
  const path = `/images/${image}/json`;
  const { status, body } = await cli.queryEngine(endpointOf(command, cli), path, {}, cli.interrupt);
  return status === 200 ? (body as ImageInfo) : null;
}

async function store(
  context: BuildCommand,
  stack: string,
  engineHost: string,
  { tag, image, tags, inputs, isFresh }: BuildResult,
): Promise<NamedImage> {
  const { cli, api, quiet, deploys, isOneOff } = context;
  const giveNames = async (names: readonly string[]): Promise<void> => {
    for (const name of names) await tagImage(engineHost, tag, name, cli.interrupt);
  };
  if (!quiet) printError(cli, `Pushing ${image} to the cluster`);
  if (!(await clusterSupports(api, 'stackImages'))) {
    await giveNames([image, ...tags]);
    return await api.call('image.push', { image });
  }
  const built = await inspect(context, tag);
  const pushed = await api.call('image.push', {
    image: tag,
    build: { stack, name: image, deploys, isOneOff, inputs, isFresh },
  });
  if (!quiet && built?.Id !== (await inspect(context, tag))?.Id)
    printError(
      cli,
      `note: keeping the earlier build of ${image}, which has the same files and settings. To replace it, run "swarmd compose build --no-cache"`,
    );
  if (isOneOff) return { ...pushed, names: [imageName(image)] };
  const hasName = pushed.names.includes(imageName(image));
  // `docker push` may follow `compose build`.
  await giveNames(hasName || !deploys ? [image, ...tags] : tags);
  if (!hasName && !quiet)
    printError(
      cli,
      `note: this build of ${image} is only for ${stack}, because another stack uses that name. To share it, run "swarmd compose build" and "swarmd image push ${image}"`,
    );
  return pushed;
}

async function earlierBuilds(
  context: BuildCommand,
  stack: string,
  images: readonly string[],
): Promise<BuiltBase[]> {
  const pushed = images.length === 0 ? [] : await listPushed(context.api, images);
  const bases: BuiltBase[] = [];
  for (const image of images) {
    const own = pushed.find((one) => builtNames(one, stack).includes(image));
    if (own === undefined || own === imageNamed(pushed, image)) continue;
    if ((await inspect(context, engineImage(clusterReference(image, own.id)))) !== null)
      bases.push({ image, tags: [], digest: own.id });
  }
  return bases;
}
